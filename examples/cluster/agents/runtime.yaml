apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata:
  namespace: agent-team
  name: runtime
spec:
  kagent: {}
  substrate:
    workerPoolRef:
      name: shared-pool # ../platform/worker-pool.yaml
    snapshotPolicy:
      location: default # Substrate's own bucket; see kagent-render.yaml
  workload:
    # A placeholder. Set your kagent-runtime image and tag, then run `kagent-render upgrade` to pin it.
    image: registry.example.com/kagent-runtime:v0.1.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
