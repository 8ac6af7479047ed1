# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/judge-runtime-af1ef12b57ae.yaml
- revision.lock.yaml
