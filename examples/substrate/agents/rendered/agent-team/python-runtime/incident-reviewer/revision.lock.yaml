apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-reviewer-python-runtime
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
      template: incident-reviewer
      modelConfig.name: default-model
      systemPrompt: Review the investigation for unsupported conclusions.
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
      actorTemplate: incident-reviewer-python-runtime-8c964e3bcf66@sha256:f1af274d82d9769d7b3df173db25b3b11801d5973d7f523e3464b26b3e4f2501
  revision: sha256:d31395046e2fcc0a89dc827b70334fa0a0571141c1e6ad441314d15d783e56b2
