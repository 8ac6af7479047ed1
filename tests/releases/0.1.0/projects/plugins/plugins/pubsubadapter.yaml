# Triggers the `platform` profile when a Pub/Sub message arrives.
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata:
  namespace: kubeagents-system
  name: pubsubadapter
spec:
  agentRef: platform-agent
  targetProfile: platform
  image: registry.example.com/plugins/pubsub-adapter:2.0.1@sha256:2222222222222222222222222222222222222222222222222222222222222222
  config: |
    platforms:
      pubsub:
        enabled: true
        extra:
          project_id: example-project
    platform_toolsets:
      pubsub:
      - pubsub
