# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/templated-runtime-ec86a70159b5.yaml
- revision.lock.yaml
