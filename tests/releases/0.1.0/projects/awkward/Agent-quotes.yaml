apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: quotes
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: 'Say: "it''s C:\temp".'
  harnessRef:
    name: runtime
