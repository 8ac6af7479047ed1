# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/unusual-runtime-7351a4281fed.yaml
- revision.lock.yaml
