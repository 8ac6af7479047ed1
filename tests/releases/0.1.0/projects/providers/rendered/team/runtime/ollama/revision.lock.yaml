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
      actorTemplate: ollama-runtime-cdd3b70fd178@sha256:364eff0446509b2d6aa69783c8f1f66e294e8bfba865bc4b35dd64562b9393e3
  revision: sha256:fdd4d97881cee2ad2b875fa759808072dd5faae17fcd8e2f5b066f6b684aa6f4
