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
