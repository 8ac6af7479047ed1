apiVersion: api.kagent.dev/v1alpha3
kind: ModelConfig
metadata:
  namespace: shop
  name: model
spec:
  model: gpt
  apiKeySecret: llm
  apiKeySecretKey: key
