# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-runtime-fb2dc8eaf725.yaml
- actortemplates/incident-runtime-reviewer-9f57e4aa6322.yaml
