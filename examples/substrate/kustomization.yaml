# Runs the single Pod of the trial with the Substrate that `kubectl ate install` sets up. See docs/guides/trial.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../kustomize/trial
- access.yaml
- service.yaml
- model.yaml
- worker-pool.yaml
- agents/rendered
configMapGenerator:
- name: kagent-apply
  namespace: agent-team
  behavior: merge
  files:
  - settings.yaml
patches:
- path: deployment.yaml
# As in the full installation, the calls of sandboxes arrive through Substrate's egress gateway.
- target: {kind: NetworkPolicy}
  patch: |
    - op: add
      path: /spec/ingress/-
      value:
        from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: ate-system
        ports:
        - {port: 8085, protocol: TCP}
