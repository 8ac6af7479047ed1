apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata:
  namespace: agent-team
  name: writer
spec:
  modelConfig:
    name: default-model
  systemPrompt: You turn findings into a status update of three sentences.
