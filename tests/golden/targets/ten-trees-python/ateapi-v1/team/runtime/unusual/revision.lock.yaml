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
      actorTemplate: unusual-runtime-8868ce3894c7@sha256:0ef8775fa45d14a636f71df181bf1dcad52f888186771264c6019b2766ff97ac
  revision: sha256:99ab27632ead92fb51f677f9b9af8bc3a27e5d58247fe8016992c9f8fc7297c9
