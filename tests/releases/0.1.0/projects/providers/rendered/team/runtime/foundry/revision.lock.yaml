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
      actorTemplate: foundry-runtime-d0ce37cc8a32@sha256:e2dbecd74acdd4eed9aa156edd647b1ca3365dfa659209de96106c531efe726b
  revision: sha256:f9e4d2d4b07d2401eec4ccb53d49dd100112beccccbfde69aebc2f980097ed74
