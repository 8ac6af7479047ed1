# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/aide-runtime-49ac99143540.yaml
- actortemplates/aide-runtime-judge-f8086331043c.yaml
- revision.lock.yaml
