# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-032cc8fe7524.yaml
- actortemplates/release-manager-runtime-reviewer-44a54d250bbb.yaml
