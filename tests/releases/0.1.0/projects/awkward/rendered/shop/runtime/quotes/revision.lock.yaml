apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop
  name: quotes-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent: {}
    workload.image: registry.example.com/runtime@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
    substrate.workerPoolRef.name: pool
    substrate.snapshotPolicy.location: s3://snapshots/shop
  runtime: kagent-runtime
  agent:
    name: quotes
  agents:
    /:
      modelConfig.name: model
      systemPrompt: 'Say: "it''s C:\temp".'
  models:
    model:
      provider: OpenAI
      model: gpt
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: key # pragma: allowlist secret
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/key # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_94FA20087E245485
      neededBy:
        https://api.openai.com:443: ModelConfig/model
  digests:
    /:
      actorTemplate: quotes-runtime-effcd4ae19a1@sha256:5c2c7d53f37c4d82c46806828b8b2c6720c6d120b9aab8bd7a5b6aecaa4a0195
  revision: sha256:05009200b5dafaf1773057aca78a5225eee49a937ec1cbdc32fbf3bf7d7361f9
