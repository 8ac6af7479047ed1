# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/opener-runtime-d73407d4b41c.yaml
- revision.lock.yaml
