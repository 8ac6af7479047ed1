apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: foundry-runtime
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
      template: foundry
      modelConfig.name: foundry
      systemPrompt: Say which model you are.
  models:
    foundry:
      provider: Foundry
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      foundry.endpoint: https://f.example.com
      foundry.deployment: d
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        http://kagent-controller.kagent.svc.cluster.local:8084: {}
        https://f.example.com:443:
          api-key:
            secret: llm/token # pragma: allowlist secret
            env: FOUNDRY_API_KEY
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        http://kagent-controller.kagent.svc.cluster.local:8084: Harness/runtime
        https://f.example.com:443: ModelConfig/foundry
  digests:
    /:
      actorTemplate: foundry-runtime-b085d6696beb@sha256:bb93b03195f67dc0f6452bc4ab99005562a3546fca808dbd703dc538c1e75d1e
  revision: sha256:6370bcd6285fa143a78c0dd403344e94ee27435b25ebe3f0db10339130d4e8f0
