apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata:
  name: model
spec:
  provider: OpenAI
  model: gpt-6.1-terra
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata:
  name: helpdesk
  labels:
    example.com/runtime: python
spec:
  modelConfig:
    name: model
  systemPrompt: Answer questions about orders.
  harnesses:
    include:
    - name: runtime
