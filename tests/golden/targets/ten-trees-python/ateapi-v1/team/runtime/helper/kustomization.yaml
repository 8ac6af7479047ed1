# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/helper-runtime-3020423ead12.yaml
- revision.lock.yaml
