apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-researcher-python-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 2
  target: ateapi/v1
  labels:
    example.com/runtime: python
  harness:
    name: python-runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: localhost:5001/kagent-runtime:trial@sha256:0000000000000000000000000000000000000000000000000000000000000000
    substrate.workerPoolRef.name: shared-pool
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  runtime: kagent-runtime
  agents:
    /:
      template: incident-researcher
      modelConfig.name: default-model
      systemPrompt: Investigate the available evidence.
  models:
    default-model:
      provider: OpenAI
      model: scripted
      apiKeySecret: demo-model # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      openAI.baseUrl: http://demo-model.agent-team.svc.cluster.local:8080/v1
  sandboxes:
    /:
      reaches:
        http://demo-model.agent-team.svc.cluster.local:8080:
          authorization:
            prefix: "Bearer "
            secret: demo-model/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_21CCB96E3650B0C1
      neededBy:
        http://demo-model.agent-team.svc.cluster.local:8080: ModelConfig/default-model
  digests:
    /:
      actorTemplate: incident-researcher-python-runtime-c651af78f42d@sha256:d9160eee93355eeb4a65dc5365b9da751e1ce13a71ccf524a8f5d48417de8f73
  revision: sha256:02fd0698cf33bbcfd1558a5169b2b571834267049fb704cfa31c1bf950efcbc6
