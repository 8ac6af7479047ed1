# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: headers-runtime-1b5975b7fd77
  namespace: team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: headers
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: team/runtime/headers
  files:
  - actortemplates/headers-runtime-a4fadbf504d3.yaml
  - revision.lock.yaml
