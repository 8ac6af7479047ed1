# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/caller-runtime-5300ed9e1ed1.yaml
- actortemplates/caller-runtime-judge-449f893f2499.yaml
- revision.lock.yaml
