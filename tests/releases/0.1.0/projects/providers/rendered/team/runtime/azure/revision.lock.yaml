apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: azure-runtime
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
      template: azure
      modelConfig.name: azure
      systemPrompt: Say which model you are.
  models:
    azure:
      provider: AzureOpenAI
      model: m
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      azureOpenAI.azureEndpoint: https://acme.openai.azure.com
      azureOpenAI.azureDeployment: d
      azureOpenAI.apiVersion: "2024-10-21"
  sandboxes:
    /:
      runsCode: unknown-program
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        http://kagent-controller.kagent.svc.cluster.local:8084: {}
        https://acme.openai.azure.com:443:
          api-key:
            secret: llm/token # pragma: allowlist secret
            env: AZURE_OPENAI_API_KEY
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        http://kagent-controller.kagent.svc.cluster.local:8084: Harness/runtime
        https://acme.openai.azure.com:443: ModelConfig/azure
  digests:
    /:
      actorTemplate: azure-runtime-525f02a592ed@sha256:029e8a0873d9e095b9c48f94fc030e34ab018a50853787486b7b3abaf00a2ea1
  revision: sha256:29fe8a9c4630f73e9628a6c4918136e02fbd6860113636e9cdb47fd2589eeb2f
