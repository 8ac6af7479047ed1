apiVersion: render.kagent.dev/v1alpha1
kind: PlatformAgentLock
metadata:
  namespace: every-setting
  name: concierge
spec:
  format: 1
  target: kustomize
  settings:
    kubeVersion: "1.35"
  platformAgent:
    name: concierge
    harness.clusterName: cluster-a
    harness.location: us-central1-a
    harness.projectId: example-project
    harness.hermes.agentHome: /srv/agent
    harness.tuning.default.apiMaxRetries: 5
    harness.tuning.default.maxTurns: 50
    harness.tuning.platform.apiMaxRetries: 8
    harness.tuning.platform.maxTurns: 200
    harness.tuning.cluster.maxTurns: 150
    harness.tuning.maxInProgress: 4
    harness.memory.provider: hindsight
    harness.experimental.platformFrontDoor: true
    integration.googleChat.enabled: true
    integration.googleChat.projectId: chat-project
    integration.googleChat.topicName: chat-topic
    integration.googleChat.subscriptionName: chat-subscription
    integration.googleChat.allowedUsers:
      - ada@example.com
      - grace@example.com
    integration.googleChat.mode: debug
    integration.slack.enabled: true
    integration.slack.allowedUsers:
      - U01
      - U02
    deployment.availability.replicas: 2
  plugins:
    chatter:
      image: registry.example.com/plugins/chatter@sha256:2222222222222222222222222222222222222222222222222222222222222222
      env.PROBE_INTERVAL: 60s
      config.platforms.google_chat.typing_status_text: Working…
      config.platforms.slack.enabled: false
    clusterprobe:
      image: registry.example.com/plugins/clusterprobe@sha256:1111111111111111111111111111111111111111111111111111111111111111
      imagePullPolicy: Never
      targetProfile: cluster-prod-us-east1
      env.PROBE_INTERVAL: 30s
      env.NODE_NAME.valueFrom.fieldRef.fieldPath: spec.nodeName
    stockout:
      image: registry.example.com/plugins/stockout@sha256:0000000000000000000000000000000000000000000000000000000000000000
      targetProfile: platform
      config.approvals.mode: false
      config.platform_toolsets.google_chat:
        - memory
        - stockout
  images:
    registry.example.com/plugins/chatter@sha256:2222222222222222222222222222222222222222222222222222222222222222:
      digest: sha256:2222222222222222222222222222222222222222222222222222222222222222
      problems:
        - NotInspected
    registry.example.com/plugins/clusterprobe@sha256:1111111111111111111111111111111111111111111111111111111111111111:
      digest: sha256:1111111111111111111111111111111111111111111111111111111111111111
      problems:
        - NotInspected
    registry.example.com/plugins/stockout@sha256:0000000000000000000000000000000000000000000000000000000000000000:
      digest: sha256:0000000000000000000000000000000000000000000000000000000000000000
      problems:
        - NotInspected
  digests:
    configmap.yaml: sha256:cb2b1dadaa9ebbcfeafcf48cc8207af24fe2a6eb662901f098c64149f713c600
    gateway.yaml: sha256:192e9c6bf979791aee63e18e2dcf80defb605c6961d955296b808bf33a9b8b4d
  revision: sha256:6a28f001bda35d80fc26aea0db26a0351400be6e48e3ac8e2a5ad72af864cb4c
