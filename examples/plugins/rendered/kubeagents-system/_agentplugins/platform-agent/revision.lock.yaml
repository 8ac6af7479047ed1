apiVersion: render.kagent.dev/v1alpha1
kind: PreparedPlatformAgent
metadata:
  namespace: kubeagents-system
  name: platform-agent
spec:
  format: 1
  target: operator
  settings:
    kubeVersion: "1.35"
  platformAgent:
    name: platform-agent
    harness.clusterName: cluster-a
    harness.location: europe-west1
    harness.projectId: example-project
    harness.tuning.platform.maxTurns: 150
    integration.googleChat.enabled: true
    integration.googleChat.projectId: example-project
    integration.googleChat.topicName: agent-chat
    integration.googleChat.subscriptionName: agent-chat-platform
    integration.googleChat.allowedUsers:
      - oncall@example.com
  plugins:
    pubsubadapter:
      image: registry.example.com/plugins/pubsub-adapter:2.0.1@sha256:2222222222222222222222222222222222222222222222222222222222222222
      targetProfile: platform
      config.platform_toolsets.pubsub:
        - pubsub
      config.platforms.pubsub.enabled: true
      config.platforms.pubsub.extra.project_id: example-project
      predicted: Applied, but the image was not inspected
    runbooks:
      image: registry.example.com/plugins/runbooks:1.4.0@sha256:1111111111111111111111111111111111111111111111111111111111111111
      env.RUNBOOKS_TOKEN.valueFrom.secretKeyRef.name: runbooks
      env.RUNBOOKS_TOKEN.valueFrom.secretKeyRef.key: token
      config.platform_toolsets.google_chat:
        - runbooks
      predicted: Applied, but the image was not inspected
    stockoutinvestigator:
      image: registry.example.com/plugins/stockout-investigator:0.9.2@sha256:3333333333333333333333333333333333333333333333333333333333333333
      targetProfile: platform
      env.STOCKOUT_LOOKBACK: 6h
      config.platform_toolsets.pubsub:
        - stockout
      config.platforms.pubsub.extra.subscriptions:
        - stockouts
      predicted: Applied, but the image was not inspected
  images:
    registry.example.com/plugins/pubsub-adapter:2.0.1@sha256:2222222222222222222222222222222222222222222222222222222222222222:
      digest: sha256:2222222222222222222222222222222222222222222222222222222222222222
      note: the image was pinned without being inspected
    registry.example.com/plugins/runbooks:1.4.0@sha256:1111111111111111111111111111111111111111111111111111111111111111:
      digest: sha256:1111111111111111111111111111111111111111111111111111111111111111
      note: the image was pinned without being inspected
    registry.example.com/plugins/stockout-investigator:0.9.2@sha256:3333333333333333333333333333333333333333333333333333333333333333:
      digest: sha256:3333333333333333333333333333333333333333333333333333333333333333
      note: the image was pinned without being inspected
  digests:
    plugins/pubsubadapter.yaml: sha256:0260e7a097debfe101e299b3c755b9fd979e7d14cd711a3cfcca8ab78f7af7cd
    plugins/runbooks.yaml: sha256:cbf2be9affae91944a99ef7a23bc8d81db270e2fac77f30c9ec699b4efba3134
    plugins/stockoutinvestigator.yaml: sha256:475fd4bdbd4c7a4ee8427f406326cba91722fc90718888858da960dc12c4d90e
  revision: sha256:bb71ce89840617e76057ea88a7568b4ecdacdcdb37672c73d980fd2294837e7d
