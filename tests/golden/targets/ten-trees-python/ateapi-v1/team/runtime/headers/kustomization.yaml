# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/headers-runtime-a4fadbf504d3.yaml
- revision.lock.yaml
