# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/strange-runtime-145cb4de7d60.yaml
- revision.lock.yaml
