# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-coordinator-python-runtime-e72fbfa415e5.yaml
- actortemplates/incident-coordinator-python-runtime-reviewer-28f180c82975.yaml
- revision.lock.yaml
