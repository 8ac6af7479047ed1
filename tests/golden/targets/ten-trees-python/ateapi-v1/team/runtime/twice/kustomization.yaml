# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/twice-runtime-c8bd9d32539a.yaml
- revision.lock.yaml
