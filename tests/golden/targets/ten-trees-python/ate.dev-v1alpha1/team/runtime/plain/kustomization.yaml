# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/plain-runtime-578865b9bc21.yaml
- revision.lock.yaml
