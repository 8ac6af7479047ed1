apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: assistant-python-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 2
  target: ateapi/v1
  labels:
    example.com/runtime: python
  harness:
    name: python-runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  settings:
    substrate.workerPool: default
  runtime: kagent-runtime
  agents:
    /:
      template: assistant
      description: Explains a Git repository, and creates branches in it.
      modelConfig.name: default-model
      systemPrompt: |
        You help with the Git repository in the current directory.
        Always pass "." as repo_path.
      tools:
        - git/git_log: allowed
          git/git_status: allowed
        - git/git_create_branch: needs approval
  models:
    default-model:
      provider: OpenAI
      model: gpt-6.1-terra
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  servers:
    git:
      description: Reads and changes a Git repository.
      url: http://mcp-server-git.tools.svc.cluster.local:8080/mcp
  sandboxes:
    /:
      reaches:
        http://mcp-server-git.tools.svc.cluster.local:8080: {}
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_ECBCF5121582997C
      neededBy:
        http://mcp-server-git.tools.svc.cluster.local:8080: RemoteMCPServer/git
        https://api.openai.com:443: ModelConfig/default-model
  digests:
    /:
      actorTemplate: assistant-python-runtime-e7f550a6dcd4@sha256:cdac20b942601cad5f900d53b99a879bec788bf837956efb49fcfe028572fbd5
  revision: sha256:415b503803de22b965d927487d03d7d4719616e02f1475b00bbf6affa24abc05
