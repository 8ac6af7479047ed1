apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata:
  namespace: agent-team
  name: runtime
spec:
  python: {}
  substrate:
    workerPoolRef:
      name: shared-pool # ../platform/worker-pool.yaml
  workload:
    # A placeholder. Set your kagent-runtime image and tag, then run `kagent-render upgrade` to pin it.
    image: registry.example.com/kagent-runtime:v0.1.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
  allowedAgentTemplates:
    selector:
      matchLabels:
        example.com/runtime: python
