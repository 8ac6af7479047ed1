apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: crew-runtime
spec:
  agents:
    - path: ""
      name: crew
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
    - path: hand
      name: helper
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
  bindings:
    - path: hand
      isolation: Shared
      boundary: ""
      description: Helps.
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
        - https://search.example.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:3df9fe519a73940255e9d2c233fac256a3883f68075b1243d41d298eed7c7127
      text: You are crew.
    - path: hand
      template: false
      digest: sha256:be0396627f6177b5534457749cabec3fd423bb74642c700c01b140b9bc1f945e
      text: You are helper.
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
      name: crew
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:923274de8b79d9c7549e9031d95d7799347e8539f47458606f53d3b7ab9a3a72
    - path: hand
      name: helper
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:62d3f71bb48766ccb2453662e3bcb9d0fb621a5b94985dffb6e1505c0414b1f2
      description: Not what its bindings say.
  inputs:
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: main
      digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
      usedBy:
        - ""
        - hand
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
        - childTools=fewer
        - inputModalities=text
        - maxNativeAgentDepth>=1
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - nativeAgentTools
        - outputModalities=text
      actorTemplate: crew-runtime-ce525bcf156a
      specDigest: sha256:9cb4d9980a09e7eddf69f2b6e4771d29af8563f8a6e652686f48e5e57029dc8e
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:bf5209540febcce2798ddee36cd5be4f26db85169677b85f7fdce9c8e9dd7460
