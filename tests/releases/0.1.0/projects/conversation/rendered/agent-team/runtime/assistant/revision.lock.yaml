apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: assistant-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 1
  target: ateapi/v1
  epoch: 2
  harnessEpoch: 5
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent.compaction.compactionInterval: 3
    kagent.compaction.overlapSize: 2
    workload.image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    substrate.workerPoolRef.name: default
    substrate.snapshotPolicy.location: default
  runtime: kagent-runtime
  agent:
    name: assistant
  agents:
    /:
      template: assistant
      modelConfig.name: model
      systemPrompt: Investigate the incident.
      tools:
        - agent: researcher
          isolation: Shared
          description: Looks things up.
    /researcher:
      template: researcher
      modelConfig.name: model
      systemPrompt: Look it up.
  models:
    model:
      provider: OpenAI
      model: scripted
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      openAI: {}
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: OPENAI_API_KEY
      neededBy:
        https://api.openai.com:443: ModelConfig/model
  digests:
    /:
      actorTemplate: assistant-runtime-7289d5b5b3e0@sha256:ea2426843dcf10ee93b5d6b143152737da34d79422d9a2769de748f77da51349
  revision: sha256:2900ce900ad8fd778b61db1395be6922fbc1357574cc583fe27e48606dfca2b0
