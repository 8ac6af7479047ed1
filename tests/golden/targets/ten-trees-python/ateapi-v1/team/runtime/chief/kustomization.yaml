# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
configMapGenerator:
- name: chief-runtime-00c4ed80d430
  namespace: team
  options:
    disableNameSuffixHash: true
    labels:
      app.kubernetes.io/managed-by: kagent
      kagent.dev/agent-template: chief
      kagent.dev/harness: runtime
      render.kagent.dev/carries: actortemplates
    annotations:
      argocd.argoproj.io/sync-options: ServerSideApply=true
      render.kagent.dev/pair: team/runtime/chief
  files:
  - actortemplates/chief-runtime-aide-judge-87bc1d36d20f.yaml
  - actortemplates/chief-runtime-dbe9c2854268.yaml
  - actortemplates/chief-runtime-team-4db40d2a5b42.yaml
  - revision.lock.yaml
