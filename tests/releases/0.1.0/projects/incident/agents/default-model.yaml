# Create the Secret `model-credentials` in the cluster. Only its name and key belong in Git.
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata:
  namespace: agent-team
  name: default-model
spec:
  provider: OpenAI
  model: gpt-6.1-terra
  apiKeySecret: model-credentials
  apiKeySecretKey: token
