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
  name: invoices
  labels:
    example.com/runtime: python
spec:
  modelConfig:
    name: model
  systemPrompt: Explain invoices to customers.
  harnesses:
    include:
    - name: runtime
