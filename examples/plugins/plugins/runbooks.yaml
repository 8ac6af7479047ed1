# Without `targetProfile`, the plugin joins the default profile, which serves chat users.
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata:
  namespace: kubeagents-system
  name: runbooks
spec:
  agentRef: platform-agent
  image: registry.example.com/plugins/runbooks:1.4.0@sha256:1111111111111111111111111111111111111111111111111111111111111111
  env:
  - name: RUNBOOKS_CONTACT
    value: oncall@example.com
  config: |
    platform_toolsets:
      api_server:
      - runbooks
