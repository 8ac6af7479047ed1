apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata:
  namespace: agent-team
  name: assistant
  labels:
    example.com/runtime: python
spec:
  description: Answers questions about the team's services.
  modelConfig:
    name: default-model
  systemPrompt: You answer questions about the team's services.
  harnesses:
    include:
    - name: runtime
---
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
