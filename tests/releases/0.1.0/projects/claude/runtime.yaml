# The runtime and a model that it supports. Only this file differs between the three projects.
apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata:
  namespace: release-team
  name: runtime
spec:
  claude: {}
  workload:
    # This image does not exist. Set your own image and tag, then run `kagent-render upgrade`.
    image: registry.example.com/claude-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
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
  provider: Anthropic
  model: claude-sonnet-5-5
  apiKeySecret: model-credentials
  apiKeySecretKey: token
