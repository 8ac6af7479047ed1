# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: incident-reviewer-python-runtime-2f129bc8a39f
  namespace: agent-team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: incident-reviewer
      kagent.dev/harness: python-runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: agent-team/python-runtime/incident-reviewer
  files:
  - actortemplates/incident-reviewer-python-runtime-825acb00c4d6.yaml
  - revision.lock.yaml
