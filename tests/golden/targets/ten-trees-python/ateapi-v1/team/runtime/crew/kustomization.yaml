# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/crew-runtime-701d50c38cbc.yaml
- revision.lock.yaml
