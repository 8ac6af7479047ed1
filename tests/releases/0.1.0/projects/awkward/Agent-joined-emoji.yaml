apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: joined-emoji
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: "Sign with \U0001F469\u200D\U0001F4BB.\nBe brief.\n"
  harnessRef:
    name: runtime
