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
            env: KAGENT_CREDENTIAL_C8AD6D207FE085CC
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
            env: KAGENT_CREDENTIAL_C8AD6D207FE085CC
      neededBy:
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: release-manager-runtime-8f138b83ff49@sha256:4649885858af6f577f9f68ddae9cd72c0f5cf6f165273dd07596e823aa20f1bc
    /reviewer:
      actorTemplate: release-manager-runtime-reviewer-52483842579b@sha256:72e791c115f97340bd0b1912ad7ceb0579c7c6bbfa4683fe263837cdd32eced8
  revision: sha256:4825e23579e1029d08689680734fc9f7a0dc8504af0f1277a3b59dbf22d52c6f
