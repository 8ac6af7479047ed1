# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/aide-runtime-cfc0c69256d3.yaml
- actortemplates/aide-runtime-judge-36fe08e9dec0.yaml
- revision.lock.yaml
