apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- agents.yaml
configMapGenerator:
- name: prompts
  files:
  - prompt.md
  options:
    # kustomize would not update the AgentTemplate's reference to a name with a hash.
    disableNameSuffixHash: true
