# Applies the committed manifests. They form a kustomization, so Argo CD needs no plugin.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: agents
  annotations:
    # Relative to `path`. Argo CD skips commits that do not change this directory.
    argocd.argoproj.io/manifest-generate-paths: .
    # Without this, self-heal misses a key that someone adds to an object.
    argocd.argoproj.io/compare-options: ServerSideDiff=true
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
    # The first sync fails until the CRDs are installed.
    retry:
      limit: 20
      backoff: {duration: 10s, factor: 2, maxDuration: 1m}
    syncOptions:
    - ServerSideApply=true
    - FailOnSharedResource=true
