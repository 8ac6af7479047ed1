apiVersion: api.kagent.dev/v1alpha3
kind: ModelConfig
metadata:
  name: model
spec:
  model: gpt-5
