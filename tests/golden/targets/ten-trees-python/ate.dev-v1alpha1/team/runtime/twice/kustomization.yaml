# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/twice-runtime-895806a8c168.yaml
- revision.lock.yaml
