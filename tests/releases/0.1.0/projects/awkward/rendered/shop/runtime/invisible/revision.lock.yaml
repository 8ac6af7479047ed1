apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop
  name: invisible-runtime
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
    name: invisible
  agents:
    /:
      modelConfig.name: model
      systemPrompt: "\
        a\u200cb\n\
        a\u200db\n\
        a\u200eb\n\
        a\u200fb\n\
        a\u2060b\n\
        a\u2066b\n\
        a\u034fb\n\
        a\u061cb\n\
        a\u180eb\n\
        a\u3164b\n\
        a\ufe0fb\n\
        a\U000e0100b\n"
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
      actorTemplate: invisible-runtime-e54bdb658d03@sha256:4947773358bd903df59891ee6a8bbe4977ffc9adbce3f382da97f2675cf8b494
  revision: sha256:1195e8d4398157ac11da535653ffe07fe18d4fc2812e40b0c9be2b3ea74aada7
