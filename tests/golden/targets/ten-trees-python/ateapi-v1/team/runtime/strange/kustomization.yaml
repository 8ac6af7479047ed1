# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: strange-runtime-0a6640fbd394
  namespace: team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: strange
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: team/runtime/strange
      kustomize.toolkit.fluxcd.io/substitute: disabled
  files:
  - actortemplates/strange-runtime-d049dcb9b9d7.yaml
  - revision.lock.yaml
