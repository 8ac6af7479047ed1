apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop
  name: joined-emoji-runtime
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
    name: joined-emoji
  agents:
    /:
      modelConfig.name: model
      systemPrompt: "\
        Sign with 👩\u200d💻.\n\
        Be brief.\n"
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
      actorTemplate: joined-emoji-runtime-8679d3a31a69@sha256:6d579bdc15caf42e2566054d6502f355cddac03860bd14ec23a0c9cfbb3893d1
  revision: sha256:61a8e209507d5bcefcc275e93fc745b44581de448504b7019953dfc8d2cd7950
