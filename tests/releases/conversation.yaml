apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata:
  namespace: agent-team
  name: runtime
  annotations: {render.kagent.dev/epoch: "5"}
spec:
  kagent:
    compaction: {compactionInterval: 3, overlapSize: 2}
  substrate:
    workerPoolRef: {name: default}
    snapshotPolicy: {location: default}
  workload:
    image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
---
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: agent-team
  name: assistant
  annotations: {render.kagent.dev/epoch: "2"}
spec:
  harnessRef: {name: runtime}
  template:
    ref: {name: assistant}
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata: {namespace: agent-team, name: assistant}
spec:
  modelConfig: {name: model}
  systemPrompt: Investigate the incident.
  tools:
  - subAgent:
      name: researcher
      description: Looks things up.
      templateRef: {name: researcher}
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata: {namespace: agent-team, name: researcher}
spec:
  modelConfig: {name: model}
  systemPrompt: Look it up.
---
apiVersion: api.kagent.dev/v1alpha3
kind: ModelConfig
metadata: {namespace: agent-team, name: model}
spec:
  provider: OpenAI
  model: scripted
  apiKeySecret: model-credentials
  apiKeySecretKey: token
  openAI: {apiFormat: chatCompletions}
