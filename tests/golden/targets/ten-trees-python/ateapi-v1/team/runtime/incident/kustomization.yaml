# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-runtime-2798e9b2fd51.yaml
- actortemplates/incident-runtime-reviewer-f91324c89680.yaml
- revision.lock.yaml
