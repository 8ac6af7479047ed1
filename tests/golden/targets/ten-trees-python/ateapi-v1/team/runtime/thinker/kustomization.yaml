# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/thinker-runtime-24fa2e622deb.yaml
- revision.lock.yaml
