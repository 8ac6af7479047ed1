# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/assistant-python-runtime-98155a5cb11e.yaml
- actortemplates/assistant-python-runtime-writer-6278bc2e29ed.yaml
- revision.lock.yaml
