# An Agent runs an AgentTemplate on a Harness.
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: agent-team
  name: assistant
spec:
  harnessRef:
    name: python-runtime
  template:
    ref:
      name: assistant
---
# An AgentTemplate defines an agent's model, prompt and tools.
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata:
  annotations:
    render.kagent.dev/dedicated: writer
  namespace: agent-team
  name: assistant
spec:
  description: Answers questions about the team's services.
  modelConfig:
    name: default-model
  tools:
  - subAgent:
      name: writer
      description: Writes a status update.
      templateRef: {name: writer}
  - mcp:
      server: {kind: RemoteMCPServer, name: cluster}
      tools: [events_list, pods_list, pods_log]
  - mcp:
      server: {kind: RemoteMCPServer, name: cluster}
      tools: [pods_delete]
      requireApproval: true
  skills:
  - name: triage
    source:
      git:
        url: https://github.com/example/agents.git
        commit: aefe56e928c40071f1de90b2491dffa1e6cb528f  # main
      path: skills/triage
  systemPrompt: |
    You answer questions about the team's services.
    Say so when you do not know.
---
# Create the Secret in your cluster, then set its name and key here.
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
