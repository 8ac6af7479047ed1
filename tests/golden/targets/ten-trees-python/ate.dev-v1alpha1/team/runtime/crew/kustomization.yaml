# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/crew-runtime-10ab9fba3b86.yaml
- revision.lock.yaml
