# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/thinker-runtime-5807d5ab0b60.yaml
- revision.lock.yaml
