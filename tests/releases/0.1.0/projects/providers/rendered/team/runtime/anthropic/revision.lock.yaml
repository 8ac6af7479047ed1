apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: anthropic-runtime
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
      template: anthropic
      modelConfig.name: anthropic
      systemPrompt: Say which model you are.
  models:
    anthropic:
      provider: Anthropic
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      anthropic.topK: 5
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        http://kagent-controller.kagent.svc.cluster.local:8084: {}
        https://api.anthropic.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
          x-api-key:
            secret: llm/token # pragma: allowlist secret
            env: ANTHROPIC_API_KEY
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        http://kagent-controller.kagent.svc.cluster.local:8084: Harness/runtime
        https://api.anthropic.com:443: ModelConfig/anthropic
  digests:
    /:
      actorTemplate: anthropic-runtime-e839e59144e0@sha256:83630af4931509a5f16180c820167a37a2deaf2432ceb8855feb10c82a1536b4
  revision: sha256:023504f57d90e2213fab6d06f07a395250956399dbc70f476b57b43ab0c76f87
