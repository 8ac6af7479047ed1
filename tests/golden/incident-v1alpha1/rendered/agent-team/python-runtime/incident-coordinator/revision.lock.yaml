apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-coordinator-python-runtime
spec:
  format: 1
  target: ate.dev/v1alpha1
  labels:
    example.com/context: operations
    example.com/purpose: incident
    example.com/runtime: python
  harness:
    name: python-runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  settings:
    substrate.workerPool: shared-pool
    substrate.snapshotLocation: s3://agent-snapshots/agent-team
    substrate.pauseImage: registry.k8s.io/pause:3.10.2@sha256:f548e0e8e3dc1896ca956272154dde3314e8cc4fde0a57577ee9fa1c63f5baf4
    artifacts.s3.region: eu-central-1
  runtime: kagent-runtime
  agents:
    /:
      template: incident-coordinator
      modelConfig.name: default-model
      systemPrompt: Coordinate the incident investigation.
      tools:
        - agent: researcher
          isolation: Shared
          description: Research the available evidence before conclusions are drawn.
        - agent: reviewer
          isolation: Dedicated
          description: Review a proposed conclusion for unsupported claims.
      plugins:
        - name: repository-practices
          version: "1.2.0"
          s3:
            bucket: agent-content
            key: plugins/repository-practices.zip
            versionId: 3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY
          skills:
            - code-review
    /researcher:
      template: incident-researcher
      modelConfig.name: default-model
      systemPrompt: Investigate the available evidence.
    /reviewer:
      template: incident-reviewer
      modelConfig.name: default-model
      systemPrompt: Review the investigation for unsupported conclusions.
  models:
    default-model:
      provider: OpenAI
      model: gpt-6.1-terra
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  sandboxes:
    /:
      reaches:
        http://kagent-apply.kagent:8085: {}
        https://api.openai.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: model-credentials/token # pragma: allowlist secret
    /reviewer:
      reaches:
        https://api.openai.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: model-credentials/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: incident-coordinator-python-runtime-b492bd2b5381@sha256:ada764ba5a2e07801fd36510bd6ada04e74a580a4f58ee63f937cca5ec8baa49
      plugins[0]: sha256:c3ce78add943399ba267745b05464261a2926b6f0878202b8737234c54556ff7
      skills.code-review: sha256:5c26c8d3cd1c87145e30c74f3159ea38cf18e051a2e31e01f6b55ac7fcd92c6c
    /reviewer:
      actorTemplate: incident-coordinator-python-runtime-reviewer-0b88f95d822f@sha256:b4bb64d82e4d868a6f1f28368c69b7f3df419ff82a874482294eddb816fee510
  revision: sha256:eab95c2634071680ef37a4efd178c404697843c8f5ac1b2271cfc8a74c81ebac
