# Written by kagent-render: edits are replaced.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- actortemplates/release-manager-runtime-7e0795181c86.yaml
- actortemplates/release-manager-runtime-reviewer-8aaa4d2773fe.yaml
