apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../kustomize/crds
- ../kustomize/apply
# - ../kustomize/alerts # needs the Prometheus operator
- worker-pool.yaml
components:
- ../kustomize/apply/cluster
configMapGenerator:
- name: kagent-apply
  namespace: kagent
  behavior: merge
  files:
  - policy.yaml
patches:
- path: settings.yaml
