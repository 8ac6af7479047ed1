apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: agent-team
  name: assistant
spec:
  harnessRef:
    name: runtime
  template:
    inline:
      description: Answers questions about the team's services.
      modelConfig:
        name: default-model
      systemPrompt: You answer questions about the team's services.
---
apiVersion: api.kagent.dev/v1alpha3
kind: ModelConfig
metadata:
  namespace: agent-team
  name: default-model
spec:
  provider: OpenAI
  model: gpt-6.1-terra
  apiKeySecret: model-credentials
  apiKeySecretKey: token
