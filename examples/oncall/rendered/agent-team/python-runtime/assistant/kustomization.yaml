# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/assistant-python-runtime-cfcb045cfd29.yaml
- actortemplates/assistant-python-runtime-writer-ef97ba73afc3.yaml
- revision.lock.yaml
