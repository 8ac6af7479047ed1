# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-researcher-python-runtime-3b9d5220a0e0.yaml
- revision.lock.yaml
