# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/templated-runtime-9f1b5b2db8dc.yaml
- revision.lock.yaml
