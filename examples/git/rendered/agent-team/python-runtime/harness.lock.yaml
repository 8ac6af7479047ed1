# Written by kagent-render: edits are replaced.
apiVersion: render.kagent.dev/v1alpha1
kind: HarnessLock
metadata:
  namespace: agent-team
  name: python-runtime
spec:
  format: 2
  target: ateapi/v1
  harness:
    name: python-runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  settings:
    substrate.workerPool: default
  runtime: kagent-runtime
