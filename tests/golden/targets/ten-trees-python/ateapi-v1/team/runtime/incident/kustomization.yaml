# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/incident-runtime-7efaff4f937a.yaml
- actortemplates/incident-runtime-reviewer-135e4d01e726.yaml
- revision.lock.yaml
