# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/headers-runtime-b333a8f3ff5d.yaml
- revision.lock.yaml
