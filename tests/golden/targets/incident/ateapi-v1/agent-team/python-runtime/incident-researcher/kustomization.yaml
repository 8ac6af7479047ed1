# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: incident-researcher-python-runtime-903fef1f620b
  namespace: agent-team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: incident-researcher
      kagent.dev/harness: python-runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: agent-team/python-runtime/incident-researcher
  files:
  - actortemplates/incident-researcher-python-runtime-14c376d703cf.yaml
  - revision.lock.yaml
