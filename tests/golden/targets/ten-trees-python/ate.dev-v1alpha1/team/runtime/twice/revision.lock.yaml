apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: twice-runtime
spec:
  agents:
    - path: ""
      name: twice
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
      servers:
        - kind: RemoteMCPServer
          name: search
          url: https://search.example.com/mcp
          tools:
            search/find: allowed
            search/open: allowed
        - kind: RemoteMCPServer
          name: tickets.v2
          url: https://tickets.example.com/mcp
          tools:
            tickets.v2/get_ticket: allowed
            tickets.v2/list_tickets: allowed
  bindings: []
  artifacts: []
  credentials:
    - boundary: ""
      env: OPENAI_API_KEY
      name: llm
      key: token
    - boundary: ""
      env: KAGENT_CREDENTIAL_A1E0840C9DC971D9
      name: tickets
      key: token
  egress:
    - boundary: ""
      origins:
        - https://api.openai.com:443
        - https://search.example.com:443
        - https://tickets.example.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:991394e8c464d608d216d2c304d9911fee0ba533f6fe4f39403d044aac99f3a6
      text: You are twice.
  target: ate.dev/v1alpha1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.pauseImage: registry.example.com/pause@sha256:0000000000000000000000000000000000000000000000000000000000000000
    spec.substrate.snapshotLocation: s3://snapshots/golden
    spec.substrate.workerPool: shared
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: python
    image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:1b6bcbd7576b6d8e8168fc88e750e72d4c143cc6b28c52f98bfe4ea97400a8c5
  templates:
    - path: ""
      name: twice
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:acce66b553e251c59d255164be75f431db8fed0b045523d37a7b1888b8541ce2
  inputs:
    - apiVersion: v1
      kind: ConfigMap
      name: settings
      key: region
      digest: sha256:4d0282941aaf2d694ddaa24fca75e503c73ab16fff3884cac12f39f882bc60cb
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: main
      digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: search
      digest: sha256:a3c98ac63f77005d41e1725e230abd3e59529f73b5aed8201b4fc9aba447c04a
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: tickets.v2
      digest: sha256:ea86d99da98eceb7de034b7c0497dbd22ada49f1966ff54b608ec7139469a2ed
  capabilities:
    record: kagent-runtime
    version: "1"
    digest: sha256:bdee5bd31cfd15da78c1e0baf6d0bf5adac8d5f6cdd19f9bbeaf3b7e43d5f67e
  boundaries:
    - path: ""
      adapter:
        name: python
        format: "1"
      requirements:
        - inputModalities=text
        - mcpCredentials
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: twice-runtime-7322c25b76b5
      specDigest: sha256:cd263270cfb998bea97a4a14385d96062319f1305ca7d02a18b602fd322eefe7
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:fb935dbba49777c909f266ea13a1d7916f440e02e02fcd7c82084c215fcadfc0
