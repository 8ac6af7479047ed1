apiVersion: render.kagent.dev/v1alpha1
kind: PreparedPlatformAgent
metadata:
  namespace: kubeagents-system
  name: platform-agent
spec:
  format: 1
  summary:
    - name: pubsubadapter
      image: registry.example.com/plugins/pubsub-adapter:2.0.1@sha256:2222222222222222222222222222222222222222222222222222222222222222
      profile: platform
      configKeys:
        - platform_toolsets.pubsub
        - platforms.pubsub.enabled
        - platforms.pubsub.extra.project_id
    - name: runbooks
      image: registry.example.com/plugins/runbooks:1.4.0@sha256:1111111111111111111111111111111111111111111111111111111111111111
      profile: default
      variables:
        RUNBOOKS_TOKEN: Secret runbooks, key token
      configKeys:
        - platform_toolsets.google_chat
    - name: stockoutinvestigator
      image: registry.example.com/plugins/stockout-investigator:0.9.2@sha256:3333333333333333333333333333333333333333333333333333333333333333
      profile: platform
      variables:
        STOCKOUT_LOOKBACK: literal
      configKeys:
        - platform_toolsets.pubsub
        - platforms.pubsub.extra.subscriptions
  upstream: gke-labs/kube-agents@f4e8b934
  agent:
    apiVersion: kubeagents.x-k8s.io/v1alpha1
    name: platform-agent
    specDigest: sha256:f4514cb872922df9b723e1fc3668097c204543949ec0f7f3e9a4558091b0a1ea
  imageVolumes:
    supported: true
    decidedBy: kubeVersion
    kubeVersion: "1.35"
  plugins:
    - name: pubsubadapter
      apiVersion: kubeagents.x-k8s.io/v1alpha1
      specDigest: sha256:ac7c517bcdffa060fa115ec090d9eccd9a091b568ed9291abc46e47a8363d4a7
      profile: platform
      image:
        reference: registry.example.com/plugins/pubsub-adapter:2.0.1@sha256:2222222222222222222222222222222222222222222222222222222222222222
        digest: sha256:2222222222222222222222222222222222222222222222222222222222222222
        note: the image was pinned without being inspected
      configDigest: sha256:b09267514dbb1e26e9a2289b74e69c54343d72b56625881c95a28bd4c9f280b5
      status:
        phase: Ready
        reason: Applied
    - name: runbooks
      apiVersion: kubeagents.x-k8s.io/v1alpha1
      specDigest: sha256:b1b93a062787966be18a2733e9d046fd209722a00d0409b589186f2d2bd592b2
      image:
        reference: registry.example.com/plugins/runbooks:1.4.0@sha256:1111111111111111111111111111111111111111111111111111111111111111
        digest: sha256:1111111111111111111111111111111111111111111111111111111111111111
        note: the image was pinned without being inspected
      configDigest: sha256:da4462a3507139978a1782765301ab0c160c2b456344c914a91db1dd14fe4716
      status:
        phase: Ready
        reason: Applied
    - name: stockoutinvestigator
      apiVersion: kubeagents.x-k8s.io/v1alpha1
      specDigest: sha256:f845c43d7b61b1712468a0b386d6d4d1a8c34823f85deebc9fe72a4e6e255964
      profile: platform
      image:
        reference: registry.example.com/plugins/stockout-investigator:0.9.2@sha256:3333333333333333333333333333333333333333333333333333333333333333
        digest: sha256:3333333333333333333333333333333333333333333333333333333333333333
        note: the image was pinned without being inspected
      configDigest: sha256:3b9621c5d078bab15e05fcf050c9cf28452cd175ac39e7b103803168e4e68175
      status:
        phase: Ready
        reason: Applied
  config:
    - key: managed-config.yaml
      digest: sha256:75944e26ec19a1ab82777881ca0d7e5fa4310619d5d1030988a906606b41452d
    - key: profile-default.overlay.yaml
      digest: sha256:6698be773cbd51497152536fbad3fe578002b61aa8cc7bbf7814134e1bca0f30
    - key: profile-platform.overlay.yaml
      digest: sha256:dce12e0ca2eab005a2828e2b5f6c69871c899fdf6c4c418405b0836e816ffc5a
  configHash: a50d69496fe68454e13a2a672f8fd9acbbcf1a7c3e56b2becbc2564562ee07ad # pragma: allowlist secret
  files:
    - name: configmap.yaml
      digest: sha256:7266eda860944dc685a25b99905cefed80b2c2eed0243032068b0a310d41fc2d
    - name: gateway.yaml
      digest: sha256:4125c6d5cb34bad9a5f719099c474fb641d9f8aa93d9891e0429a1fc0186195f
    - name: status.yaml
      digest: sha256:602877d2f3cc48571328eff8ede842a1193130ae938125d9e30ed4a457209707
  revision: sha256:18971ebc09500066ebce073066d50b9d50a1c2c5992241d5f03ebac2fc26cca6
