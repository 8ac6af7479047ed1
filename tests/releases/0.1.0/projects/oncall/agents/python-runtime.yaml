# A Harness is a reusable runtime for agents. `kagent-apply run` works with the placeholders below.
# `kagent-render show -v` shows which features the runtime supports.
apiVersion: api.kagent.dev/v1alpha3
kind: Harness
metadata:
  namespace: agent-team
  name: python-runtime
spec:
  kagent: {}
  substrate:
    # Before you deploy, set your WorkerPool.
    workerPoolRef:
      name: default
    snapshotPolicy:
      location: default # Substrate's own bucket; see kagent-render.yaml
  workload:
    # Before you deploy, set your kagent-runtime image and tag, then run `kagent-render upgrade` to pin it.
    image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
