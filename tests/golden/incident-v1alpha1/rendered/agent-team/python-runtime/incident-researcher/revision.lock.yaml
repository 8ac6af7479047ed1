apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-researcher-python-runtime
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
      template: incident-researcher
      modelConfig.name: default-model
      systemPrompt: Investigate the available evidence.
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
      actorTemplate: incident-researcher-python-runtime-d2e5c8bd636d@sha256:05b54fc98140f4042eef189ab332a37256f338f2f08e1c9370881fcf9cfa1bb0
  revision: sha256:fa4c692ffc68a8f147b5add70fc23a35125d75724eb791a928612de0addefc19
