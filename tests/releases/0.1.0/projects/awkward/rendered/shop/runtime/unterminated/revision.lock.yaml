apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop
  name: unterminated-runtime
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
    name: unterminated
  agents:
    /:
      modelConfig.name: model
      systemPrompt: |-
        One.
        Two.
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
      actorTemplate: unterminated-runtime-79b5bfce3347@sha256:53addd6a034bf5c7b143edb7b568400b450a18b1c449e110a83f45bd700d5466
  revision: sha256:db35be395453539c5627b132c7a4291ffdca80a86d850a28581e45224233a60d
