# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/opener-runtime-820d34a26baa.yaml
- revision.lock.yaml
