apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: unusual-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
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
      template: unusual
      modelConfig.name: main
      systemPrompt: |
        Quote "this", and '''that''' and """those"""; a back\\slash, a tab\there, $HOME, ${HOME}, `ls`, %s.

        Größe 大小 🚀
      tools:
        - agent: teller
          isolation: Shared
          description: 'Says: "Größe" \ ${HOME}'
    /teller:
      template: strange
      modelConfig.name: main
      systemPrompt: |
        Quote "this", and '''that''' and """those"""; a back\\slash, a tab\there, $HOME, ${HOME}, `ls`, %s.

        Größe 大小 🚀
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
      actorTemplate: unusual-runtime-a9d281bf56d4@sha256:5cabb085e19925d2d21d6f09fa6f85f668921c86c7fd89a1893f98884fcfb222
  revision: sha256:9b5ddab4a1d37f94edef035c9b9a6311f0d6f4a1d384710e13d00239d92716cb
