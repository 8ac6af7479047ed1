# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/plain-runtime-3af89d87444c.yaml
- revision.lock.yaml
