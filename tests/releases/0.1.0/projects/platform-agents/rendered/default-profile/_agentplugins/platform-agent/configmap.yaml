apiVersion: v1
kind: ConfigMap
metadata:
  name: platform-agent-config
data:
  profile-default.overlay.yaml: |
    platform_toolsets:
      google_chat:
        - stockout
    plugins:
      enabled:
        - stockouthandler
