# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/strange-runtime-d049dcb9b9d7.yaml
- revision.lock.yaml
