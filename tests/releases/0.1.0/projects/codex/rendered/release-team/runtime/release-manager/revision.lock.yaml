apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: release-manager-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    codex: {}
    workload.image: registry.example.com/codex-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: shared-pool
    substrate.snapshotPolicy.location: s3://agent-snapshots/release-team
  runtime: kagent-runtime-codex
  agent:
    name: release-manager
  agents:
    /:
      template: release-manager
      description: Decides whether a release may go out.
      modelConfig.name: default-model
      systemPrompt: |
        You decide whether a release may go out. Have the changes summarized and the risks assessed,
        then let the conclusion be reviewed before you answer.
      tools:
        - repository/list_commits: allowed
          repository/read_file: allowed
        - agent: summarizer
          isolation: Shared
          description: Summarize what changed since the last release.
        - agent: assessor
          isolation: Shared
          description: Assess what a set of changes may break.
        - agent: reviewer
          isolation: Dedicated
          description: Review a conclusion for claims that the evidence does not support.
    /assessor:
      template: risk-assessor
      modelConfig.name: default-model
      systemPrompt: Say what the changes may break, and how one would notice.
      tools:
        - repository/list_commits: allowed
          repository/read_file: allowed
    /reviewer:
      template: conclusion-reviewer
      modelConfig.name: default-model
      systemPrompt: Name every claim that the evidence does not support.
    /summarizer:
      template: change-summarizer
      modelConfig.name: default-model
      systemPrompt: Summarize changes for somebody who did not write them.
      tools:
        - repository/list_commits: allowed
          repository/read_file: allowed
  models:
    default-model:
      provider: OpenAI
      model: gpt-6.1-terra
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      openAI.apiFormat: responses
  servers:
    repository:
      description: Reads the team's Git repository.
      url: https://repository-tools.example.com/mcp
      headersFrom.Authorization.valueFrom.type: Secret
      headersFrom.Authorization.valueFrom.name: repository-tools
      headersFrom.Authorization.valueFrom.key: authorization
  sandboxes:
    /:
      reaches:
        http://kagent-apply.kagent.svc.cluster.local:8085: {}
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://repository-tools.example.com:443:
          authorization:
            secret: repository-tools/authorization # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_74079E65FEE32ADD
      neededBy:
        http://kagent-apply.kagent.svc.cluster.local:8085: DedicatedSubAgents
        https://api.openai.com:443: ModelConfig/default-model
        https://repository-tools.example.com:443: RemoteMCPServer/repository
    /reviewer:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: OPENAI_API_KEY
      neededBy:
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: release-manager-runtime-c501d57b70f0@sha256:11f7140075735225d7086e8dcef2970b2e41e058c0ce566526b3be4d48a6d3d5
    /reviewer:
      actorTemplate: release-manager-runtime-reviewer-31fa22225e47@sha256:75c96e75ebe34633bae5bc82387c2892174770ed215efec8275f9a47cb37788a
  revision: sha256:f9f9150d501874046de2a6ece4ce5514f863317ab4e3706f4decc9ffc8559c52
