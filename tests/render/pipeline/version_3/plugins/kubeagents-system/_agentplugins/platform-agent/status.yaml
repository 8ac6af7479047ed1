apiVersion: render.kagent.dev/v1alpha1
kind: AgentPluginStatusReport
metadata:
  namespace: kubeagents-system
  name: platform-agent
upstream: gke-labs/kube-agents@f4e8b934
plugins:
- name: pubsubadapter
  phase: Ready
  targetAgents:
  - platform-agent
  conditions:
  - type: Ready
    status: "True"
    reason: Applied
    message: Plugin successfully applied to agent platform-agent.
- name: runbooks
  phase: Ready
  targetAgents:
  - platform-agent
  conditions:
  - type: Ready
    status: "True"
    reason: Applied
    message: Plugin successfully applied to agent platform-agent.
- name: stockoutinvestigator
  phase: Ready
  targetAgents:
  - platform-agent
  conditions:
  - type: Ready
    status: "True"
    reason: Applied
    message: Plugin successfully applied to agent platform-agent.
