# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-e6436fd0d29e.yaml
- actortemplates/release-manager-runtime-reviewer-07953de40e48.yaml
- revision.lock.yaml
