# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/helper-runtime-3a8bebaea648.yaml
- revision.lock.yaml
