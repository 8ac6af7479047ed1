# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/assistant-python-runtime-62cc29e18fe4.yaml
- actortemplates/assistant-python-runtime-writer-6d4b2d09352e.yaml
- revision.lock.yaml
