# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/clerk-runtime-288e6d57f3a9.yaml
- revision.lock.yaml
