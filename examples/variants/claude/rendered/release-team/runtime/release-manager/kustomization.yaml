# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-30fc92e28f6a.yaml
- actortemplates/release-manager-runtime-reviewer-337446829916.yaml
- revision.lock.yaml
