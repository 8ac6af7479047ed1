# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-32a51c27c465.yaml
- actortemplates/release-manager-runtime-reviewer-2a125e2f4978.yaml
