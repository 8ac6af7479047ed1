# Deploys kagent-apply. Add this directory to `resources` in your kustomization, patch in your image, and
# replace settings.yaml and policy.yaml. See examples/cluster and docs/guides/installation.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kagent
labels:
- pairs:
    app.kubernetes.io/name: kagent-apply
    app.kubernetes.io/part-of: kagent
  includeSelectors: false
  includeTemplates: true
resources:
- serviceaccount.yaml
- deployment.yaml
- service.yaml
- poddisruptionbudget.yaml
- networkpolicy.yaml
# The generated name includes a content hash, so changing a setting triggers a rollout.
configMapGenerator:
- name: kagent-apply
  files:
  - settings.yaml
  - policy.yaml
