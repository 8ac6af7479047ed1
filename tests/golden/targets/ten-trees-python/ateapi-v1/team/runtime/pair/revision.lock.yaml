apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: pair-runtime
spec:
  format: 1
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
    env.LOG_LEVEL: info
    allowedAgentTemplates.selector: {}
  settings:
    substrate.workerPool: shared
    substrate.snapshotLocation: s3://snapshots/golden
  runtime: kagent-runtime
  agents:
    /:
      template: pair
      modelConfig.name: main
      systemPrompt: You are pair.
      tools:
        - agent: first
          isolation: Shared
          description: Goes first.
        - agent: second
          isolation: Shared
          description: Goes second.
    /first:
      template: helper
      description: Not what its bindings say.
      modelConfig.name: main
      systemPrompt: You are helper.
    /second:
      template: helper
      sameAs: /first
  models:
    main:
      provider: OpenAI
      model: gpt-5-mini
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  sandboxes:
    /:
      reaches:
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
  digests:
    /:
      actorTemplate: pair-runtime-cd9ef83d5144@sha256:424993150a9b3ea2a0b61ae3e01de1e55ff793d6c5027fcf219ccdd5748a1c96
  revision: sha256:d0fe557aef0f2c82f43012032c091e3c328ecff4f9bdec3f8d5ee849cb7187db
