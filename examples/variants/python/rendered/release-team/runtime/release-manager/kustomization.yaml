# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-cfaf48ccb4b4.yaml
- actortemplates/release-manager-runtime-reviewer-b425345e7655.yaml
