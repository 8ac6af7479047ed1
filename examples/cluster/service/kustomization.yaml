apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kagent
resources:
- ../../../kustomize/crds
- ../../../kustomize/apply
components:
- ../../../kustomize/apply/cluster
images:
- name: registry.example.com/kagent-apply
  newName: registry.example.com/agents/kagent-apply
  newTag: latest # Prefer a digest.
configMapGenerator:
- name: kagent-apply
  behavior: merge
  files:
  - policy.yaml
patches:
- path: settings.yaml
