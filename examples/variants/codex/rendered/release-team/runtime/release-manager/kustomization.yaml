# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-daad3a092c49.yaml
- actortemplates/release-manager-runtime-reviewer-a86268c0d466.yaml
- revision.lock.yaml
