# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: opener-runtime-d90853d52bf2
  namespace: team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: opener
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: team/runtime/opener
  files:
  - actortemplates/opener-runtime-820d34a26baa.yaml
  - revision.lock.yaml
