apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-coordinator-python-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 2
  target: ateapi/v1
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
        http://kagent-apply.kagent.svc.cluster.local:8085: {}
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_ECBCF5121582997C
      neededBy:
        http://kagent-apply.kagent.svc.cluster.local:8085: DedicatedSubAgents
        https://api.openai.com:443: ModelConfig/default-model
    /reviewer:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_ECBCF5121582997C
      neededBy:
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: incident-coordinator-python-runtime-28560d1a1d59@sha256:67e14737f83ebe699e53381fdb04f60d993ed2c4792eb2e9264da9f95a2ed7e9
      plugins[0]: sha256:c3ce78add943399ba267745b05464261a2926b6f0878202b8737234c54556ff7
      skills.code-review: sha256:5c26c8d3cd1c87145e30c74f3159ea38cf18e051a2e31e01f6b55ac7fcd92c6c
    /reviewer:
      actorTemplate: incident-coordinator-python-runtime-reviewer-d85e9eb4103e@sha256:9d656d1758ebb98a97906557aa27a76ba530ca8c724b70c1c18e306fac9d0227
  revision: sha256:af3b8549904f05cea4e213281614ae0fa67a28df21bd56afc4b953077a52a599
