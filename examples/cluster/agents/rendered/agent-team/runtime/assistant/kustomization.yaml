# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/assistant-runtime-f28788b6de81.yaml
- revision.lock.yaml
