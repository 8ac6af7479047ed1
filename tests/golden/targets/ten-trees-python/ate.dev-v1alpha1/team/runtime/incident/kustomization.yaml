# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-runtime-2ad2c6a0b851.yaml
- actortemplates/incident-runtime-reviewer-8b05aa7e6c49.yaml
- revision.lock.yaml
