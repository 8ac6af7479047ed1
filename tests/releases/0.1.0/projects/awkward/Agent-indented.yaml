apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: indented
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: "  One.\n\tTwo. \r\n"
  harnessRef:
    name: runtime
