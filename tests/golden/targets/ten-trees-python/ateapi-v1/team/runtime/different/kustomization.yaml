# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/different-runtime-06979c61717c.yaml
- revision.lock.yaml
