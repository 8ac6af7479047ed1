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
    workload.image: localhost:5001/kagent-runtime:trial@sha256:0000000000000000000000000000000000000000000000000000000000000000
    substrate.workerPoolRef.name: shared-pool
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  settings:
    subAgents.url: http://kagent-apply.agent-team.svc.cluster.local:8085
  runtime: kagent-runtime
