apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: unterminated
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: 'One.

        Two.'
  harnessRef:
    name: runtime
