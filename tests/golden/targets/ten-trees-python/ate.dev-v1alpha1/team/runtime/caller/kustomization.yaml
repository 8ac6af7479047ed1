# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/caller-runtime-94d629bc70d2.yaml
- actortemplates/caller-runtime-judge-5f7bbab0f38b.yaml
- revision.lock.yaml
