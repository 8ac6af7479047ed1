# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-a0a06e6cd519.yaml
- actortemplates/release-manager-runtime-reviewer-303575e65bef.yaml
- revision.lock.yaml
