apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata:
  namespace: kubeagents-system
  name: pubsubadapter
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  agentRef: platform-agent
  image: registry.example.com/plugins/pubsub-adapter:2.0.1@sha256:2222222222222222222222222222222222222222222222222222222222222222
  config: |
    platforms:
      pubsub:
        enabled: true
    platform_toolsets:
      pubsub:
      - pubsub
