# Runs the single Pod of the trial with the Substrate that `kagent install` sets up. See docs/guides/trial.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../kustomize/trial
- access.yaml
- worker-pool.yaml
- agents/rendered
images:
- name: kagent-apply-local
  newName: kagent-apply
configMapGenerator:
- name: kagent-apply
  namespace: agent-team
  behavior: merge
  files:
  - settings.yaml
patches:
- path: certificates.yaml
