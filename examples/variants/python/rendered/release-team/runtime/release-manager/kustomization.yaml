# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-a86c232968f9.yaml
- actortemplates/release-manager-runtime-reviewer-4b2b961533cd.yaml
- revision.lock.yaml
