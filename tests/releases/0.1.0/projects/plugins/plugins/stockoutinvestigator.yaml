# Investigates messages from the `stockouts` subscription. Requires `pubsubadapter` in the same profile.
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata:
  namespace: kubeagents-system
  name: stockoutinvestigator
spec:
  agentRef: platform-agent
  targetProfile: platform
  image: registry.example.com/plugins/stockout-investigator:0.9.2@sha256:3333333333333333333333333333333333333333333333333333333333333333
  env:
  - name: STOCKOUT_LOOKBACK
    value: 6h
  config: |
    platforms:
      pubsub:
        extra:
          subscriptions:
          - stockouts
    platform_toolsets:
      pubsub:
      - stockout
