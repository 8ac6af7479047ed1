# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-8f3e2c76d039.yaml
- actortemplates/release-manager-runtime-reviewer-12937254423a.yaml
