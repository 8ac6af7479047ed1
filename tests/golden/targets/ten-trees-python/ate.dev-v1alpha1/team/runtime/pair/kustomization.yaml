# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/pair-runtime-9c14c8d3d886.yaml
- revision.lock.yaml
