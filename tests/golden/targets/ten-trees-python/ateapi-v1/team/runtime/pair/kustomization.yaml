# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/pair-runtime-4255802ddb98.yaml
- revision.lock.yaml
