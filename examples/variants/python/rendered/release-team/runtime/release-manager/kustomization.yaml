# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-41686fdd59e1.yaml
- actortemplates/release-manager-runtime-reviewer-4b2b961533cd.yaml
