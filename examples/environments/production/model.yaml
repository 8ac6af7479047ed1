apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata:
  name: model
spec:
  model: gpt-6.1-sol
