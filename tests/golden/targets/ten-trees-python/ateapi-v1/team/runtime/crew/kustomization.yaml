# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/crew-runtime-dcce3b72bf24.yaml
- revision.lock.yaml
