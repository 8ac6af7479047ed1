# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-coordinator-python-runtime-0dd58d4fa043.yaml
- actortemplates/incident-coordinator-python-runtime-reviewer-2cfc9cdefd6a.yaml
