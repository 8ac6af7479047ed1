apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: vertex-runtime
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
      template: vertex
      modelConfig.name: vertex
      systemPrompt: Say which model you are.
  models:
    vertex:
      provider: GeminiVertexAI
      model: m
      geminiVertexAI.projectID: p
      geminiVertexAI.location: europe-west1
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        http://kagent-controller.kagent.svc.cluster.local:8084: {}
        https://europe-west1-aiplatform.googleapis.com:443: {}
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        http://kagent-controller.kagent.svc.cluster.local:8084: Harness/runtime
        https://europe-west1-aiplatform.googleapis.com:443: ModelConfig/vertex
  digests:
    /:
      actorTemplate: vertex-runtime-aad35f99258f@sha256:ea8951721fabdd0e5e1fb9d00f68dd39aa81dcc9c6655b72a788a99137a72bfc
  revision: sha256:096e647dd5a92032748e5198c1c86f03f62340812295e95d1eea625645e00bed
