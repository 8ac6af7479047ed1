# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/unusual-runtime-e4e28c89296f.yaml
- revision.lock.yaml
