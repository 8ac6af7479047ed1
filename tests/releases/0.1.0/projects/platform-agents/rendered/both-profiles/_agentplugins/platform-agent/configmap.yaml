apiVersion: v1
kind: ConfigMap
metadata:
  name: platform-agent-config
data:
  managed-config.yaml: | # pragma: allowlist secret
    approvals:
      cron_mode: approve
    display: {}
    model:
      api_key: none
      api_mode: chat_completions
      base_url: http://litellm.both-profiles.svc.cluster.local/v1
      default: model-default
      model: model-default
      provider: custom
    platforms:
      google_chat:
        enabled: false
      pubsub:
        enabled: true
        extra:
          subscriptions:
            - stockouts
            - alerts
      slack:
        enabled: false
        extra:
          rich_blocks: true
  profile-default.overlay.yaml: |
    platform_toolsets:
      pubsub:
        - hermes-cli
        - stockout
    plugins:
      enabled:
        - pubsubplatform
  profile-platform.overlay.yaml: |
    approvals:
      cron_mode: approve
    memory:
      provider: ""
    plugins:
      enabled:
        - gkestockoutinvestigator
