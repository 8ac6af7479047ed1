apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata:
  namespace: agent-team
  name: incident-coordinator
  labels:
    example.com/runtime: python
    example.com/context: operations
    example.com/purpose: incident
spec:
  modelConfig:
    name: default-model
  systemPrompt: Coordinate the incident investigation.
  tools:
  - agent:
      name: researcher
      description: Research the available evidence before conclusions are drawn.
      templateRef:
        name: incident-researcher
      isolation: Shared
  - agent:
      name: reviewer
      description: Review a proposed conclusion for unsupported claims.
      templateRef:
        name: incident-reviewer
      isolation: Dedicated
  plugins:
  - source:
      bucket:
        s3:
          bucket: agent-content
          key: plugins/repository-practices.zip
          versionId: 3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY
    skills:
    - code-review
  harnesses:
    include:
    - name: python-runtime
