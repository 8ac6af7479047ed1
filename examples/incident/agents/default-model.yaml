# Create the Secret `model-credentials` in the cluster. Only its name and key belong in Git.
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata:
  namespace: agent-team
  name: default-model
spec:
  provider: OpenAI
  model: gpt-5-mini
  apiKeySecret: model-credentials
  apiKeySecretKey: token
