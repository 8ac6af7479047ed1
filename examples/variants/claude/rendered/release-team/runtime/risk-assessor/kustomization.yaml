# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/risk-assessor-runtime-0b3e646d9121.yaml
- revision.lock.yaml
