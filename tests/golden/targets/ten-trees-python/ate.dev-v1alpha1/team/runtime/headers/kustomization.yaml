# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/headers-runtime-418e1b0ad33e.yaml
- revision.lock.yaml
