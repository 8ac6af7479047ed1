# Investigates messages from the `stockouts` subscription. Requires `pubsubadapter`.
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
            stockouts:
              subscription: stockouts
              agent_profile: platform
              dispatch: kanban
    platform_toolsets:
      pubsub:
      - stockout
