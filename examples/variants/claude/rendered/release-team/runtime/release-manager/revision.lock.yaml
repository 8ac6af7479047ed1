apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: release-manager-runtime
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
    /reviewer:
      reaches:
        https://api.anthropic.com:443:
          x-api-key:
            secret: model-credentials/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
  digests:
    /:
      actorTemplate: release-manager-runtime-e985ae88c09b@sha256:a557e34779a21d76dbccd6d560f42647537abe53d3c4e11513e3eae0bad8a2aa
    /reviewer:
      actorTemplate: release-manager-runtime-reviewer-8f7d3f07016c@sha256:1eaa2f6b9cb96de0f10de9c06190ef3d7918726ada602b3fdd7872b539249e71
  revision: sha256:1a6bc2b543143c1d2a8b003cd9b10b4ffab28924a5b0d861a379c0a172bdba79
