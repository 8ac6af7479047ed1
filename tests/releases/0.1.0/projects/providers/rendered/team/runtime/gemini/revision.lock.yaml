apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: gemini-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000
    workload.command:
      - /runtime
    allowedAgentTemplates.selector: {}
  settings:
    substrate.workerPool: shared
    substrate.snapshotLocation: s3://snapshots/golden
  runtime: other
  capabilityRecord:
    capabilities.modelOptions.value: unproven
    capabilities.modelProviders.value: unproven
    images:
      - sha256:0000000000000000000000000000000000000000000000000000000000000000
    spec.sameAs: kagent-adk-0.10.4
  agents:
    /:
      template: gemini
      modelConfig.name: gemini
      systemPrompt: Say which model you are.
  models:
    gemini:
      provider: Gemini
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      gemini.maxOutputTokens: 9
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        http://kagent-controller.kagent.svc.cluster.local:8084: {}
        https://generativelanguage.googleapis.com:443:
          x-goog-api-key:
            secret: llm/token # pragma: allowlist secret
            env: GOOGLE_API_KEY
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        http://kagent-controller.kagent.svc.cluster.local:8084: Harness/runtime
        https://generativelanguage.googleapis.com:443: ModelConfig/gemini
  digests:
    /:
      actorTemplate: gemini-runtime-f34369ae8146@sha256:e54391ce291fd7a343831a41fbb0bf9dde82d15d25b1918d7702123d9f28c457
  revision: sha256:d2ce6c5831e5279a2e8907140ffffad7bb623e95d1569cd6d3498b5a18356d33
