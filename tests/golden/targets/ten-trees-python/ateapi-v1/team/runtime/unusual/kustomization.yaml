# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: unusual-runtime-eac5dd746338
  namespace: team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: unusual
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: team/runtime/unusual
      kustomize.toolkit.fluxcd.io/substitute: disabled
  files:
  - actortemplates/unusual-runtime-c6c410a1fbf0.yaml
  - revision.lock.yaml
