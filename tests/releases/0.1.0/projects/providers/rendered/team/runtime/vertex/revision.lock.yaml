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
      actorTemplate: vertex-runtime-63a7cc043abd@sha256:62af3dd0176e16f1f1316fdcbbb7b2fd3a2cd4c8feeaf91326a8d96b6ae83186
  revision: sha256:655e360db84a85f6e1ec33df0c20bfa9a2500902e9673691b4c40c2a5c763546
