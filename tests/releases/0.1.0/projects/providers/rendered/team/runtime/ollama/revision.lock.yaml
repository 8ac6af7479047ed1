apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: ollama-runtime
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
      template: ollama
      modelConfig.name: ollama
      systemPrompt: Say which model you are.
  models:
    ollama:
      provider: Ollama
      model: m
      ollama.host: http://ollama:11434
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        http://kagent-controller.kagent.svc.cluster.local:8084: {}
        http://ollama:11434: {}
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        http://kagent-controller.kagent.svc.cluster.local:8084: Harness/runtime
        http://ollama:11434: ModelConfig/ollama
  digests:
    /:
      actorTemplate: ollama-runtime-08dde841f75b@sha256:7f3a6220ef56bd0ad9d55be870f6ff2f1b69d0449781bdbcbc3b4922a06343e7
  revision: sha256:5b486249d1d7c32455b9d6a54f2afab20b60010a9e850033222eecf130182397
