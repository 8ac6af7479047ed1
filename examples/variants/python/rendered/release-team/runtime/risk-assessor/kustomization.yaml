# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/risk-assessor-runtime-e430da5982dd.yaml
- revision.lock.yaml
