# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-reviewer-python-runtime-aa51ed7f8004.yaml
- revision.lock.yaml
