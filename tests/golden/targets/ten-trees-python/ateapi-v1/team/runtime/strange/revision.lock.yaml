apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: strange-runtime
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
      actorTemplate: strange-runtime-79c7e8c63988@sha256:2ad8bb3567c5b5bef14e322a68961a38cbb2be7a4b70f76151f59d9fe6f08494
  revision: sha256:d4e3b8394c8b907c4741f96973d6faebe6481f390a5fd2b636d7a3c00b91f643
