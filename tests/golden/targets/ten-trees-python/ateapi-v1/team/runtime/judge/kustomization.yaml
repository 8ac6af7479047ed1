# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/judge-runtime-6a53d44c1213.yaml
- revision.lock.yaml
