apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-reviewer-python-runtime
spec:
  format: 1
  target: ate.dev/v1alpha1
  labels:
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
  runtime: kagent-runtime
  agents:
    /:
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
        https://api.openai.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: model-credentials/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: incident-reviewer-python-runtime-d82eb5259f59@sha256:958b4b5d71ef63e177be99089b4f18e53ba9865c3485ca0bbbe0224c26c267be
  revision: sha256:a48555e53ed991d56ae21f5abb626f808343f0a17d6c563ece0a5290bfdf7373
