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
    adapter: python
    capabilities.inputModalities.evidence: a fixture
    capabilities.inputModalities.value:
      - text
    capabilities.modelOptions.value: unproven
    capabilities.modelProviders.value: unproven
    capabilities.outputModalities.evidence: a fixture
    capabilities.outputModalities.value:
      - text
    images:
      - sha256:0000000000000000000000000000000000000000000000000000000000000000
    runtime.name: other
    runtime.version: "1"
    transcript: sha256:1111111111111111111111111111111111111111111111111111111111111111
    version: "1"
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
        https://acme.openai.azure.com:443:
          api-key:
            secret: llm/token # pragma: allowlist secret
            env: AZURE_OPENAI_API_KEY
      neededBy:
        https://acme.openai.azure.com:443: ModelConfig/azure
  digests:
    /:
      actorTemplate: azure-runtime-dcb034850a12@sha256:e6aace3363575924cd2a0b14c76fcfa9e84dca8c325965a195d6cfc6b46744ae
  revision: sha256:51e8dc23258ec53fc33abbb559587f721b74ca2e615ddd70c47c81e24a4810f8
