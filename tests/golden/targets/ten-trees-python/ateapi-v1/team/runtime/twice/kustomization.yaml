# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/twice-runtime-a66529044fe2.yaml
- revision.lock.yaml
