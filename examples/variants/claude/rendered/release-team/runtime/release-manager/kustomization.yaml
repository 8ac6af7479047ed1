# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-45956064090a.yaml
- actortemplates/release-manager-runtime-reviewer-78df4835b49c.yaml
