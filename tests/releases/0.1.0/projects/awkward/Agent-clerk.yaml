apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: clerk
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: Serve customers.
  harnessRef:
    name: runtime
