apiVersion: v1
kind: ConfigMap
metadata:
  name: concierge-config
data:
  managed-config.yaml: | # pragma: allowlist secret
    approvals:
      cron_mode: approve
    display:
      platforms:
        google_chat:
          busy_ack_detail: true
          interim_assistant_messages: true
          long_running_notifications: true
          memory_notifications: verbose
          tool_progress: all
    model:
      api_key: none
      api_mode: chat_completions
      base_url: http://litellm.every-setting.svc.cluster.local/v1
      default: model-default
      model: model-default
      provider: custom
    platforms:
      google_chat:
        enabled: true
        typing_status_text: Working…
      slack:
        enabled: false
        extra:
          rich_blocks: true
  profile-cluster-prod-us-east1.overlay.yaml: |
    plugins:
      enabled:
        - clusterprobe
  profile-default.overlay.yaml: |
    agent:
      api_max_retries: 5
      max_turns: 50
    kanban:
      max_in_progress: 4
    plugins:
      enabled:
        - chatter
  profile-platform.overlay.yaml: |
    agent:
      api_max_retries: 8
      max_turns: 200
    approvals:
      mode: false
    kanban:
      auto_subscribe_on_create: true
      dispatch_in_gateway: true
      dispatch_interval_seconds: 5
      max_in_progress: 4
      wake_on_events:
        - gave_up
        - crashed
        - timed_out
        - blocked
    memory:
      provider: hindsight
    platform_toolsets:
      google_chat:
        - hermes-cli
        - mcp-platform_control
        - mcp-developer_knowledge
        - mcp-gke
        - memory
        - stockout
      slack:
        - hermes-cli
        - mcp-platform_control
        - mcp-developer_knowledge
        - mcp-gke
        - memory
    plugins:
      enabled:
        - session_store
        - session_otel_bridge
        - legacy_slash_commands
        - stockout
