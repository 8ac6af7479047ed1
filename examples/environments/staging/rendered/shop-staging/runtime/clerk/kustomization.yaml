# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: clerk-runtime-b1ded71b5e49
  namespace: shop-staging
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: clerk
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: shop-staging/runtime/clerk
  files:
  - actortemplates/clerk-runtime-a5daaf3dec70.yaml
  - revision.lock.yaml
