# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/plain-runtime-fd62d12b15a4.yaml
- revision.lock.yaml
