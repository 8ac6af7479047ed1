apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata:
  namespace: agent-team
  name: assistant
  labels:
    example.com/runtime: python
spec:
  description: Explains a Git repository, and creates branches in it.
  modelConfig:
    name: default-model
  systemPrompt: |
    You help with the Git repository in the current directory.
    Always pass "." as repo_path.
  tools:
  - mcp:
      server: {kind: RemoteMCPServer, name: git}
      tools: [git_log, git_status]
  - mcp:
      server: {kind: RemoteMCPServer, name: git}
      tools: [git_create_branch]
      requireApproval: true
  harnesses:
    include:
    - name: python-runtime
