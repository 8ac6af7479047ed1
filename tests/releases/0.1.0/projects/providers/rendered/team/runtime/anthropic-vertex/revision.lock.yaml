apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: anthropic-vertex-runtime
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
      template: anthropic-vertex
      modelConfig.name: anthropic-vertex
      systemPrompt: Say which model you are.
  models:
    anthropic-vertex:
      provider: AnthropicVertexAI
      model: m
      anthropicVertexAI.projectID: p
      anthropicVertexAI.location: global
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        http://kagent-controller.kagent.svc.cluster.local:8084: {}
        https://aiplatform.googleapis.com:443: {}
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        http://kagent-controller.kagent.svc.cluster.local:8084: Harness/runtime
        https://aiplatform.googleapis.com:443: ModelConfig/anthropic-vertex
  digests:
    /:
      actorTemplate: anthropic-vertex-runtime-cf25d6a56242@sha256:1196116acceaec818f4275a7f04a8a3e69623075bc200add5e137e124ebb5a27
  revision: sha256:58e08022bf0e38b621dce65677788c61dc64ed50f8c8c3da58efacdbdd09888d
