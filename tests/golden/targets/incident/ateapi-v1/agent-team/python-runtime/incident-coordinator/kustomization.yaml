# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: incident-coordinator-python-runtime-caab33c9b3f7
  namespace: agent-team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: incident-coordinator
      kagent.dev/harness: python-runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: agent-team/python-runtime/incident-coordinator
  files:
  - actortemplates/incident-coordinator-python-runtime-c97ff9cff360.yaml
  - actortemplates/incident-coordinator-python-runtime-reviewer-746587f8ef7c.yaml
  - revision.lock.yaml
