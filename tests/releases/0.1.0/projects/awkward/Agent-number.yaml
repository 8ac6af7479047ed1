apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: number
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: '1_000'
  harnessRef:
    name: runtime
