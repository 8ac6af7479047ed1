# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-a618a83bcb0f.yaml
- actortemplates/release-manager-runtime-reviewer-bfd6edaac244.yaml
- revision.lock.yaml
