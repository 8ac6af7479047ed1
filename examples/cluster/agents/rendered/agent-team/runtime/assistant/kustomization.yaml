# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/assistant-runtime-fab542154f66.yaml
- revision.lock.yaml
