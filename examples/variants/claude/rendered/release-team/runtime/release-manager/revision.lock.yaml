apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: release-manager-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 2
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    claude: {}
    workload.image: registry.example.com/claude-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: shared-pool
    substrate.snapshotPolicy.location: s3://agent-snapshots/release-team
  runtime: kagent-runtime-claude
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
      provider: Anthropic
      model: claude-sonnet-5-5
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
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
        https://api.anthropic.com:443:
          x-api-key:
            secret: model-credentials/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_C8AD6D207FE085CC
        https://repository-tools.example.com:443:
          authorization:
            secret: repository-tools/authorization # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_74079E65FEE32ADD
      neededBy:
        http://kagent-apply.kagent.svc.cluster.local:8085: DedicatedSubAgents
        https://api.anthropic.com:443: ModelConfig/default-model
        https://repository-tools.example.com:443: RemoteMCPServer/repository
    /reviewer:
      reaches:
        https://api.anthropic.com:443:
          x-api-key:
            secret: model-credentials/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_C8AD6D207FE085CC
      neededBy:
        https://api.anthropic.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: release-manager-runtime-227535d0537f@sha256:9bb0fcf68ce1b990988c9281234d962e16a11db63cd24402d70ee2287d3d7bb3
    /reviewer:
      actorTemplate: release-manager-runtime-reviewer-872e4f41dee8@sha256:848299cf22a0d1bbd947bc5f99bf3b9424f6a14b9ecc2ec5f27eabe4c0473e5f
  revision: sha256:17e063c3993f7b5fcb65d8c29b10cad3956161a051f10e376b0c4ede3e760f8c
