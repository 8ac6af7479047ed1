# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/aide-runtime-0c5f3358ccfc.yaml
- actortemplates/aide-runtime-judge-f8086331043c.yaml
- revision.lock.yaml
