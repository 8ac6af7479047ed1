# Applies the committed manifests. They form a kustomization, so Argo CD needs no plugin.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: agents
  annotations:
    # Relative to `path`. Argo CD skips commits that do not change this directory.
    argocd.argoproj.io/manifest-generate-paths: .
spec:
  project: agents
  source:
    repoURL: https://git.example.com/agents.git
    targetRevision: main
    path: agents/rendered
  destination:
    server: https://kubernetes.default.svc
    namespace: agent-team
  syncPolicy:
    automated:
      prune: true
      selfHeal: true
      # Do not delete everything if a commit contains no objects.
      allowEmpty: false
    syncOptions:
    - ApplyOutOfSyncOnly=true
    - ServerSideApply=true
    - FailOnSharedResource=true
