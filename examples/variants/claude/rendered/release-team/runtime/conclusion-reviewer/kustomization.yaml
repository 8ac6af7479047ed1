# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/conclusion-reviewer-runtime-53e83025a2c7.yaml
- revision.lock.yaml
