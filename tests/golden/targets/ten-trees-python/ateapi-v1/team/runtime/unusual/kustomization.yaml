# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/unusual-runtime-c6c410a1fbf0.yaml
- revision.lock.yaml
