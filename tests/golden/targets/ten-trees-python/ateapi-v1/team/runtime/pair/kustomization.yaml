# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/pair-runtime-3818f913431a.yaml
- revision.lock.yaml
