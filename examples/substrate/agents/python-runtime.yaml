apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata:
  namespace: agent-team
  name: python-runtime
spec:
  python: {}
  substrate:
    workerPoolRef:
      name: shared-pool # ../worker-pool.yaml
  workload:
    # The digest is a placeholder. `kagent-render upgrade` replaces it once you have pushed the image.
    image: localhost:5001/kagent-runtime:trial@sha256:0000000000000000000000000000000000000000000000000000000000000000
  allowedAgentTemplates:
    selector:
      matchLabels:
        example.com/runtime: python
