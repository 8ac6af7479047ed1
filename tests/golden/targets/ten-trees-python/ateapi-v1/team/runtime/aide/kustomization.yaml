# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/aide-runtime-785598e263e7.yaml
- actortemplates/aide-runtime-judge-054330a3467b.yaml
- revision.lock.yaml
