# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-reviewer-python-runtime-c52006515134.yaml
- revision.lock.yaml
