apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: unusual-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 1
  target: ate.dev/v1alpha1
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
    substrate.pauseImage: registry.example.com/pause@sha256:0000000000000000000000000000000000000000000000000000000000000000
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
        https://api.openai.com:443: {}
      secrets:
        - env: OPENAI_API_KEY
          secret: llm/token # pragma: allowlist secret
  digests:
    /:
      actorTemplate: unusual-runtime-b74435db9bad@sha256:faee8223e16b27d54c77fe55975016055ba748c848cec9bb8d64dc2814068231
  revision: sha256:4b2332eda1964393e4908d6cbb3f0a4094dc67aea17a49cf71d8b368cc07db93
