apiVersion: ate.dev/v1
kind: WorkerPool
metadata:
  name: shared-pool
  namespace: agent-workers
  # The rendered ActorTemplates select the pool by these labels. The second names the team whose agents it runs.
  labels:
    kagent.dev/worker-pool-name: shared-pool
    kagent.dev/worker-pool-namespace: agent-team
spec:
  # An instance needs room for the sandboxes of its root agent and all its Dedicated sub-agents at once.
  replicas: 4
  workerImage: ghcr.io/kagent-dev/substrate/ateworker-gvisor:v1.1.0
  sandboxClasses:
  - name: gvisor
  template:
    resources:
      # Without limits, a worker claims its whole node. These fit two actors of the default size.
      limits: {cpu: "2", memory: 3Gi}
