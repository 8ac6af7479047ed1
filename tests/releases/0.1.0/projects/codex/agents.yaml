# An agent with two Shared sub-agents and a Dedicated one. This file is the same in all three projects.
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: release-team
  name: release-manager
spec:
  harnessRef:
    name: runtime
  template:
    ref:
      name: release-manager
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata:
  namespace: release-team
  name: release-manager
  annotations:
    render.kagent.dev/dedicated: reviewer
spec:
  description: Decides whether a release may go out.
  modelConfig:
    name: default-model
  systemPrompt: |
    You decide whether a release may go out. Have the changes summarized and the risks assessed,
    then let the conclusion be reviewed before you answer.
  tools:
  - mcp:
      server:
        kind: RemoteMCPServer
        name: repository
      tools:
      - list_commits
      - read_file
  - subAgent:
      name: summarizer
      description: Summarize what changed since the last release.
      templateRef:
        name: change-summarizer
  - subAgent:
      name: assessor
      description: Assess what a set of changes may break.
      templateRef:
        name: risk-assessor
  - subAgent:
      name: reviewer
      description: Review a conclusion for claims that the evidence does not support.
      templateRef:
        name: conclusion-reviewer
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata:
  namespace: release-team
  name: change-summarizer
spec:
  modelConfig:
    name: default-model
  systemPrompt: Summarize changes for somebody who did not write them.
  tools:
  - mcp:
      server:
        kind: RemoteMCPServer
        name: repository
      tools:
      - list_commits
      - read_file
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata:
  namespace: release-team
  name: risk-assessor
spec:
  modelConfig:
    name: default-model
  systemPrompt: Say what the changes may break, and how one would notice.
  tools:
  - mcp:
      server:
        kind: RemoteMCPServer
        name: repository
      tools:
      - list_commits
      - read_file
---
apiVersion: api.kagent.dev/v1alpha3
kind: AgentTemplate
metadata:
  namespace: release-team
  name: conclusion-reviewer
spec:
  modelConfig:
    name: default-model
  systemPrompt: Name every claim that the evidence does not support.
---
apiVersion: api.kagent.dev/v1alpha3
kind: RemoteMCPServer
metadata:
  namespace: release-team
  name: repository
spec:
  description: Reads the team's Git repository.
  url: https://repository-tools.example.com/mcp
  headersFrom:
  - name: Authorization
    valueFrom:
      type: Secret
      name: repository-tools
      key: authorization
