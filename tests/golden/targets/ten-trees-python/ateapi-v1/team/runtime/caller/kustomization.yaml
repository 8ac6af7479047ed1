# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: caller-runtime-d999f46f56b6
  namespace: team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: caller
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: team/runtime/caller
  files:
  - actortemplates/caller-runtime-5300ed9e1ed1.yaml
  - actortemplates/caller-runtime-judge-449f893f2499.yaml
  - revision.lock.yaml
