# A part of the ConfigMap that the operator creates for an agent without plugins.
apiVersion: v1
kind: ConfigMap
metadata:
  namespace: kubeagents-system
  name: platform-agent-config
data:
  leader_elect.py: |
    # The operator keeps a script here, which no plugin touches.
  managed-config.yaml: |
    model:
      base_url: http://inference-gateway.kubeagents-system.svc.cluster.local/v1
    terminal:
      backend: ssh
  managed.env: |
    PUBSUB_RELAY_PROJECT=example-project
  profile-platform.overlay.yaml: |
    agent:
      max_turns: 150
    memory:
      provider: ""
