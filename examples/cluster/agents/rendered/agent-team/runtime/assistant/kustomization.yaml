# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/assistant-runtime-2baaba0d6a68.yaml
- revision.lock.yaml
