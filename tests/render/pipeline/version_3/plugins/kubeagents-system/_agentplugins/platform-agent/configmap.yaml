apiVersion: v1
kind: ConfigMap
metadata:
  name: platform-agent-config
data:
  managed-config.yaml: |
    approvals:
      cron_mode: approve
    display:
      platforms:
        google_chat:
          busy_ack_detail: false
          interim_assistant_messages: false
          long_running_notifications: true
          memory_notifications: "off"
          tool_progress: "off"
    model:
      api_key: none
      api_mode: chat_completions
      base_url: http://litellm.kubeagents-system.svc.cluster.local/v1
      default: model-default
      model: model-default
      provider: custom
    platforms:
      google_chat:
        enabled: true
        typing_status_text: Kage is thinking…
      pubsub:
        enabled: true
        extra:
          project_id: example-project
          subscriptions:
          - stockouts
      slack:
        enabled: false
        extra:
          rich_blocks: true
  profile-default.overlay.yaml: |
    platform_toolsets:
      google_chat:
      - runbooks
    plugins:
      enabled:
      - runbooks
  profile-platform.overlay.yaml: |
    agent:
      max_turns: 150
    memory:
      provider: ""
    platform_toolsets:
      pubsub:
      - pubsub
      - stockout
    plugins:
      enabled:
      - pubsubadapter
      - stockoutinvestigator
