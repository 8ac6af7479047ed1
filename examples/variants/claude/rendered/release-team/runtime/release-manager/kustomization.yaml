# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-ffa662e88778.yaml
- actortemplates/release-manager-runtime-reviewer-bf3103d694fb.yaml
- revision.lock.yaml
