# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/opener-runtime-532bddc43e72.yaml
- revision.lock.yaml
