# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-e97569804143.yaml
- actortemplates/release-manager-runtime-reviewer-c173d1aa1e81.yaml
