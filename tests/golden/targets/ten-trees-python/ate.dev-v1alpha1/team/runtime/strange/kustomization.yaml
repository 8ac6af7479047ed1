# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/strange-runtime-792297b59ed8.yaml
- revision.lock.yaml
