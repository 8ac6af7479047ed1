apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: invisible
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: "a\u200Cb\na\u200Db\na\u200Eb\na\u200Fb\na\u2060b\na\u2066b\n\
        a\u034Fb\na\u061Cb\na\u180Eb\na\u3164b\na\uFE0Fb\na\U000E0100b\n"
  harnessRef:
    name: runtime
