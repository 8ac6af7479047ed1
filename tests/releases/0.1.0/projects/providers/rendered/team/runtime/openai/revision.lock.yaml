apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: openai-runtime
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
      template: openai
      modelConfig.name: openai
      systemPrompt: Say which model you are.
  models:
    openai:
      provider: OpenAI
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      openAI.baseUrl: https://llm.example.com/v1
      openAI.temperature: "0.70"
      openAI.maxTokens: 100
      openAI.topP: "1"
      openAI.seed: 7
      openAI.apiFormat: responses
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        http://kagent-controller.kagent.svc.cluster.local:8084: {}
        https://llm.example.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        http://kagent-controller.kagent.svc.cluster.local:8084: Harness/runtime
        https://llm.example.com:443: ModelConfig/openai
  digests:
    /:
      actorTemplate: openai-runtime-5f87ff249d41@sha256:89df565c2e164e4de01db37c077e623fd8a983bf961c26c9cc8eb246d01baa6a
  revision: sha256:9066f3b0285cc45adad069a69a598726fc977fb026bbb45e6333afb6f590251b
