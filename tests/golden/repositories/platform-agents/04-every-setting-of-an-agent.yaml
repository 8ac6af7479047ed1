apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata: {namespace: every-setting, name: concierge}
spec:
  harness:
    clusterName: cluster-a
    location: us-central1-a
    projectId: example-project
    hermes: {agentHome: /srv/agent}
    memory: {provider: hindsight}
    experimental: {platformFrontDoor: true}
    tuning:
      maxInProgress: 4
      default: {apiMaxRetries: 5, maxTurns: 50}
      platform: {apiMaxRetries: 8, maxTurns: 200}
      cluster: {maxTurns: 150}
  integration:
    googleChat:
      enabled: true
      projectId: chat-project
      topicName: chat-topic
      subscriptionName: chat-subscription
      allowedUsers: [ada@example.com, grace@example.com]
      mode: debug
    slack:
      enabled: true
      botTokenSecretRef: {name: slack, key: bot-token}
      appTokenSecretRef: {name: slack, key: app-token}
      allowedUsers: [U01, U02]
  deployment:
    availability: {replicas: 2}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: every-setting, name: stockout}
spec:
  agentRef: concierge
  image: registry.example.com/plugins/stockout@sha256:0000000000000000000000000000000000000000000000000000000000000000
  targetProfile: platform
  config: |
    platform_toolsets:
      google_chat: [memory, stockout]
    approvals:
      mode: off
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: every-setting, name: clusterprobe}
spec:
  agentRef: concierge
  image: registry.example.com/plugins/clusterprobe@sha256:1111111111111111111111111111111111111111111111111111111111111111
  imagePullPolicy: Never
  targetProfile: cluster-prod-us-east1
  env:
  - name: PROBE_INTERVAL
    value: 30s
  - name: NODE_NAME
    valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {namespace: every-setting, name: chatter}
spec:
  agentRef: concierge
  image: registry.example.com/plugins/chatter@sha256:2222222222222222222222222222222222222222222222222222222222222222
  env:
  - name: PROBE_INTERVAL
    value: 60s
