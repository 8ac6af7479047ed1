# Installs kagent-apply, its CRDs and the WorkerPool.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: kagent-apply
spec:
  project: default
  source:
    repoURL: https://git.example.com/agents.git
    targetRevision: main
    path: platform
  destination:
    server: https://kubernetes.default.svc
  syncPolicy:
    automated:
      prune: true
      selfHeal: true
    syncOptions:
    - ServerSideApply=true
