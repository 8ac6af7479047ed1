# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-6c226afc17e4.yaml
- actortemplates/release-manager-runtime-reviewer-337446829916.yaml
