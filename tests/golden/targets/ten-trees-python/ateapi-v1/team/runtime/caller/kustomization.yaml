# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/caller-runtime-71d762b281ec.yaml
- actortemplates/caller-runtime-judge-079f43183fd1.yaml
- revision.lock.yaml
