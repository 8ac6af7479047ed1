# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-coordinator-python-runtime-c97ff9cff360.yaml
- actortemplates/incident-coordinator-python-runtime-reviewer-746587f8ef7c.yaml
- revision.lock.yaml
