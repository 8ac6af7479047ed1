# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/risk-assessor-runtime-77602c4c90d2.yaml
- revision.lock.yaml
