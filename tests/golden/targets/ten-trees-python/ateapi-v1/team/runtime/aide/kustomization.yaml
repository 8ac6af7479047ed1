# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: aide-runtime-8b7f1c605f18
  namespace: team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: aide
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: team/runtime/aide
  files:
  - actortemplates/aide-runtime-785598e263e7.yaml
  - actortemplates/aide-runtime-judge-054330a3467b.yaml
  - revision.lock.yaml
