# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/conclusion-reviewer-runtime-01c5a60f051a.yaml
- revision.lock.yaml
