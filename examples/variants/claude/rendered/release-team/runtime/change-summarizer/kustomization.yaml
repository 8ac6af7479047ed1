# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/change-summarizer-runtime-3aaa72ad7863.yaml
- revision.lock.yaml
