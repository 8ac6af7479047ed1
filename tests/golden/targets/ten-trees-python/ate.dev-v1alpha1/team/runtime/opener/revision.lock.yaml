apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: opener-runtime
spec:
  agents:
    - path: ""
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
  bindings: []
  artifacts: []
  credentials:
    - boundary: ""
      env: OPENAI_API_KEY
      name: llm
      key: token
  egress:
    - boundary: ""
      origins:
        - https://api.openai.com:443
        - https://events.example.com:443
        - https://search.example.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:13de2af5e13d864d3f9e3bb6761690ff608a363118dac7277a2d88544bdd65fe
      text: You are opener.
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
      name: opener
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:d5602b60e3d294f79f7d6d04e7d4f8c4afefdde6485b0ccebbfe20a948d53693
  inputs:
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: main
      digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: events
      digest: sha256:1d3aee10e67531d1a9b9f800f0747a08cbc6a309120575b61a4dc00a42fd03e9
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: search
      digest: sha256:a3c98ac63f77005d41e1725e230abd3e59529f73b5aed8201b4fc9aba447c04a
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
        - mcpInjection
        - mcpTransports=sse
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: opener-runtime-ac0d655d8718
      specDigest: sha256:f56b33a9bb43aa38b740394999ab1210451341f940f2a0b5ddfb78e74d7f0251
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:76d0908b86979b57ce197d4369aeca4eda28f6f982e1c227138c3f898585ade0
