# The scripted model of ../model.yaml. A sandbox resolves only the full name of a Service.
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata:
  namespace: agent-team
  name: default-model
spec:
  provider: OpenAI
  model: scripted
  openAI:
    baseUrl: http://demo-model.agent-team.svc.cluster.local:8080/v1
  apiKeySecret: demo-model
  apiKeySecretKey: token
