# Written by kagent-render: edits are replaced.
apiVersion: render.kagent.dev/v1alpha1
kind: HarnessLock
metadata:
  namespace: support-production
  name: runtime
spec:
  format: 2
  target: ateapi/v1
  harness:
    name: runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/kagent-runtime:v1@sha256:1111111111111111111111111111111111111111111111111111111111111111
    env.OPENAI_API_KEY.credentialRef.name: platform-models
    env.OPENAI_API_KEY.credentialRef.key: openai
    substrate.workerPoolRef.name: standard
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  runtime: kagent-runtime
