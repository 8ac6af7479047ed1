apiVersion: ate.dev/v1
kind: WorkerPool
metadata:
  name: shared-pool
  namespace: agent-team
  # The rendered ActorTemplates select the pool by these labels.
  labels:
    kagent.dev/worker-pool-name: shared-pool
    kagent.dev/worker-pool-namespace: agent-team
spec:
  # An instance needs room for its top agent and all its Dedicated agents at once.
  replicas: 4
  workerImage: registry.example.com/substrate/ateom-gvisor:1.0.0
