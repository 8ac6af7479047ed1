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
      base_url: http://litellm.platform-profile.svc.cluster.local/v1
      default: model-default
      model: model-default
      provider: custom
    platforms:
      google_chat:
        enabled: false
      pubsub:
        extra:
          subscriptions:
            - name: stockouts
              skills:
                - gkestockoutinvestigator:investigate
      slack:
        enabled: false
        extra:
          rich_blocks: true
  profile-platform.overlay.yaml: |
    approvals:
      cron_mode: approve
    memory:
      provider: ""
    plugins:
      enabled:
        - gkestockoutinvestigator
