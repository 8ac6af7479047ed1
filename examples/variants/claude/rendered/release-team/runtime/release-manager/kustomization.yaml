# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-a1df4961e7e9.yaml
- actortemplates/release-manager-runtime-reviewer-45c68654f1e6.yaml
