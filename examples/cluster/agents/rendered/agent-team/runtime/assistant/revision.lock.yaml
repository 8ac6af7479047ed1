apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: assistant-runtime
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent: {}
    workload.image: registry.example.com/kagent-runtime:v0.1.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
    substrate.workerPoolRef.name: shared-pool
    substrate.snapshotPolicy.location: default
  settings:
    substrate.previewGates: []
  runtime: kagent-runtime
  agent:
    name: assistant
  agents:
    /:
      description: Answers questions about the team's services.
      modelConfig.name: default-model
      systemPrompt: You answer questions about the team's services.
  models:
    default-model:
      provider: OpenAI
      model: gpt-6.1-terra
      apiKeySecret: model-credentials # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: model-credentials/token # pragma: allowlist secret
            env: OPENAI_API_KEY
  digests:
    /:
      actorTemplate: assistant-runtime-215aa5caa534@sha256:6644b755d4790c86a2c6906cfc6d98ac26d61ef479883e75390c160cdd5b680f
  revision: sha256:15878c2052d1bcb6698ec776644560ee292b44b8c52afc618d23046409230703
