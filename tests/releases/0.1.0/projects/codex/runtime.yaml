# The runtime and a model that it supports. Only this file differs between the three projects.
apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata:
  namespace: release-team
  name: runtime
spec:
  codex: {}
  workload:
    # This image does not exist. Set your own image and tag, then run `kagent-render upgrade`.
    image: registry.example.com/codex-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  substrate:
    workerPoolRef:
      name: shared-pool
    snapshotPolicy:
      location: s3://agent-snapshots/release-team
---
apiVersion: api.kagent.dev/v1alpha3
kind: ModelConfig
metadata:
  namespace: release-team
  name: default-model
spec:
  provider: OpenAI
  model: gpt-6.1-terra
  apiKeySecret: model-credentials
  apiKeySecretKey: token
  openAI:
    apiFormat: responses
