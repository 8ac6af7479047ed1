# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/change-summarizer-runtime-86827727f409.yaml
- revision.lock.yaml
