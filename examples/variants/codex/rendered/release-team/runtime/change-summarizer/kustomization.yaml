# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/change-summarizer-runtime-28dd424b45ee.yaml
- revision.lock.yaml
