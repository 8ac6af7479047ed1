# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-coordinator-python-runtime-e77c8d2f991e.yaml
- actortemplates/incident-coordinator-python-runtime-reviewer-4b062893f12f.yaml
