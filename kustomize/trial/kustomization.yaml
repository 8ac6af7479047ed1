# Runs kagent-apply without Substrate or PostgreSQL, to try it out. See docs/guides/trial.md.
# THIS IS NOT A SANDBOX: agents are processes in the server's container, and share its files and credentials.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: agent-team
resources:
- ../apply
- access.yaml
images:
- name: kagent-apply
  newName: kagent-apply-local
  newTag: trial
configMapGenerator:
- name: kagent-apply
  namespace: kagent
  behavior: replace
  files:
  - settings.yaml
  - start.sh
patches:
- path: deployment.yaml
# The only way in is `kubectl port-forward`. Agents may call models and tools at any address.
- target: {kind: Service|PodDisruptionBudget}
  patch: "{$patch: delete, kind: Any, metadata: {name: any}}"
- target: {kind: NetworkPolicy}
  patch: |
    - {op: replace, path: /spec/ingress, value: []}
    - {op: replace, path: /spec/egress, value: [{}]}
