apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop
  name: indented-runtime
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
    name: indented
  agents:
    /:
      modelConfig.name: model
      systemPrompt: "\
        \  One.\n\
        \tTwo. \r\n"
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
      actorTemplate: indented-runtime-222cc6eef305@sha256:d860300048c46d341de5c494ece65f5d1703441a6a4c46c00017f3bdae8932ea
  revision: sha256:ee9ce824c86ac4a673f85437892217b9fb6b77306ebc65ac34e305ceeb3a14a6
