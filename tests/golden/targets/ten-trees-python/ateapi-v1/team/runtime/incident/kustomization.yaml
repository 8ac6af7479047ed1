# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: incident-runtime-2d1a9cec070b
  namespace: team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: incident
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: team/runtime/incident
  files:
  - actortemplates/incident-runtime-2798e9b2fd51.yaml
  - actortemplates/incident-runtime-reviewer-f91324c89680.yaml
  - revision.lock.yaml
