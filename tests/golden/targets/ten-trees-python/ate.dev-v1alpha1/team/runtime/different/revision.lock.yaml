apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: different-runtime
spec:
  agents:
    - path: ""
      name: different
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
    - path: one
      name: opener
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
      servers:
        - kind: RemoteMCPServer
          name: events
          url: https://events.example.com/sse
          tools:
            events/subscribe: allowed
        - kind: RemoteMCPServer
          name: search
          url: https://search.example.com/mcp
          tools:
            search/open: allowed
    - path: two
      name: thinker
      models:
        - provider: Anthropic
          model: claude-haiku-4-5
          config: other
          options:
            maxTokens: "4096"
  bindings:
    - path: one
      isolation: Shared
      boundary: ""
      description: Opens.
    - path: two
      isolation: Shared
      boundary: ""
      description: Only thinks.
  artifacts: []
  credentials:
    - boundary: ""
      env: ANTHROPIC_API_KEY
      name: llm
      key: token
    - boundary: ""
      env: OPENAI_API_KEY
      name: llm
      key: token
  egress:
    - boundary: ""
      origins:
        - https://api.anthropic.com:443
        - https://api.openai.com:443
        - https://events.example.com:443
        - https://search.example.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:929367d45cfe553542383dc3a69f815952423cd586a61422580128a0723a7c50
      text: You are different.
    - path: one
      template: false
      digest: sha256:13de2af5e13d864d3f9e3bb6761690ff608a363118dac7277a2d88544bdd65fe
      text: You are opener.
    - path: two
      template: false
      digest: sha256:e4455e32c7df5fc8992697bd7225260f55891ce336a5642b79cd01b2eaed4c10
      text: You are thinker.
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
      name: different
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:48fac5cc3e688942ace6b00f40ef1d16803f31b8fa3b8598e0d5233abdc8af97
    - path: one
      name: opener
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:d5602b60e3d294f79f7d6d04e7d4f8c4afefdde6485b0ccebbfe20a948d53693
    - path: two
      name: thinker
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:1490855d541fe1eaee1bf69338d5c5df6b166402cfab37fa7d10e66bdd2e087e
  inputs:
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: main
      digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
      usedBy:
        - ""
        - one
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: other
      digest: sha256:0f1903bec373db95b328a7cfae58f3def1abbbec5e2865f40211f3ac3a284aa7
      usedBy:
        - two
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: events
      digest: sha256:1d3aee10e67531d1a9b9f800f0747a08cbc6a309120575b61a4dc00a42fd03e9
      usedBy:
        - one
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: search
      digest: sha256:a3c98ac63f77005d41e1725e230abd3e59529f73b5aed8201b4fc9aba447c04a
      usedBy:
        - ""
        - one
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
        - childModels
        - childTools=fewer
        - childTools=own
        - inputModalities=text
        - maxNativeAgentDepth>=1
        - mcpInjection
        - mcpTransports=sse
        - mcpTransports=streamable-http
        - modelOptions=Anthropic.maxTokens
        - modelProviders=Anthropic
        - modelProviders=OpenAI
        - nativeAgentTools
        - outputModalities=text
      actorTemplate: different-runtime-4bc6f8931afd
      specDigest: sha256:3c208af3223625bfe934fc7bad6727e86217a2868d4d2ad7ba998c3e7b5b212b
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:51a5335704e8c654584742df5ce9ce1ab3ea36c6d6616b7bebc4bdad22c4bff8
