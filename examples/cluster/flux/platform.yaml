apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: agents
  namespace: flux-system
spec:
  interval: 1m
  url: https://git.example.com/agents.git
  ref:
    branch: main
---
# Installs kagent-apply, its CRDs and the WorkerPool.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: kagent-apply
  namespace: flux-system
spec:
  sourceRef:
    kind: GitRepository
    name: agents
  path: ./platform
  interval: 10m
  retryInterval: 1m
  prune: true
