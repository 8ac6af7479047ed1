# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-coordinator-python-runtime-efb3ac366d57.yaml
- actortemplates/incident-coordinator-python-runtime-reviewer-65c7f058e1dc.yaml
- revision.lock.yaml
