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
            env: ANTHROPIC_API_KEY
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
            env: ANTHROPIC_API_KEY
      neededBy:
        https://api.anthropic.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: release-manager-runtime-7cb15aca8521@sha256:0aafc9cace1d1f48b56059264654ac00a98c4924d6ae04259b018ed3cddb7e21
    /reviewer:
      actorTemplate: release-manager-runtime-reviewer-eea1f7c89fcc@sha256:c49436e4972695eca4ce81109882c037b86563e044d32320dafaaac21038f85a
  revision: sha256:d525ae3d5257798289f355b0821297ede4e8008ba9c67f863444c0394f1e7bee
