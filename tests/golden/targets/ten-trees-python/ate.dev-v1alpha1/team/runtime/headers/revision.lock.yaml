apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: headers-runtime
spec:
  agents:
    - path: ""
      name: headers
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
      servers:
        - kind: RemoteMCPServer
          name: tickets.v2
          url: https://tickets.example.com/mcp
          tools:
            tickets.v2/get_ticket: allowed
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
        - https://tickets.example.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:bd4657af3d55ce3ef23dadcfebb04499b945ab2bdffab9f2439bf390e6342c58
      text: You are headers.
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
      name: headers
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:1219c3a14821ecb18042f1482d6e425742be318e05bf2bc55931658cde3a77ef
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
      actorTemplate: headers-runtime-9cc53b596a44
      specDigest: sha256:f0c711d1481fcc6aa8fe437455cca5ddefaa98ec5c1e082a6f190db29c46564e
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:1fe34f7e8ee44faec08a69bc1924f334de05126637a0eb498201c1836ec38ba6
