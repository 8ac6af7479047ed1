apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: plain
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: "Zo\xEB \u65E5\u672C\u8A9E \u05E9\u05DC\u05D5\u05DD \u2764\uFE0F\
        \ 1\uFE0F\u20E3 \U0001F600"
  harnessRef:
    name: runtime
