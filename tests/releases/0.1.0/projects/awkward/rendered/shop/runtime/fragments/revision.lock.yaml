apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop
  name: fragments-runtime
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
    name: fragments
  agents:
    /:
      modelConfig.name: model
      systemPrompt: "\
        awordb\n\
        a b\n\
        a  b\n\
        a\tb\n\
        a\n\
        b\n\
        a\n\
        \n\
        b\n\
        a\r\n\
        b\n\
        a\rb\n\
        a \n\
        b\n\
        a---\n\
        b\n\
        a...\n\
        b\n\
        a# b\n\
        a: b\n\
        a- b\n\
        a|b\n\
        a>b\n\
        a'b\n\
        a\"b\n\
        a\\b\n\
        a${HOME}b\n\
        a$$b\n\
        a{{ x }}b\n\
        a<<b\n\
        a=b\n\
        a~b\n\
        anullb\n\
        ayesb\n\
        a0x1fb\n\
        a1e3b\n\
        a2026-01-01b\n\
        a\u0000b\n\
        a\fb\n\
        a\u001bb\n\
        a b\n\
        a\u00adb\n\
        a\u2028b\n\
        a\u2029b\n\
        a\u202eb\n\
        a\u200bb\n\
        a\ufeffb\n\
        aéb\n\
        aéb\n\
        a😀b\n\
        a\U000e0041b\n\
        a<a&b>b\n\
        a<<<<<<< a\n\
        b\n"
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
      actorTemplate: fragments-runtime-9fc41dd54794@sha256:5b2705ca84c55e64db5923e7f0e254340dbbb6cc50c7400420ffd027195fede5
  revision: sha256:8b75d403ed11339eb3a7960da956ebdda64965649bb96a41f7f5fa71b02ba795
