apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: incident-runtime
spec:
  agents:
    - path: ""
      name: incident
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
    - path: researcher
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
    - path: reviewer
      name: judge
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
    - path: writer
      name: thinker
      models:
        - provider: Anthropic
          model: claude-haiku-4-5
          config: other
          options:
            maxTokens: "4096"
  bindings:
    - path: researcher
      isolation: Shared
      boundary: ""
      description: Researches.
    - path: reviewer
      isolation: Dedicated
      boundary: reviewer
      description: Reviews.
    - path: writer
      isolation: Shared
      boundary: ""
      description: Writes.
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
    - boundary: reviewer
      env: OPENAI_API_KEY
      name: llm
      key: token
  egress:
    - boundary: ""
      origins:
        - http://kagent-apply.kagent:8085
        - https://api.anthropic.com:443
        - https://api.openai.com:443
        - https://events.example.com:443
        - https://search.example.com:443
    - boundary: reviewer
      origins:
        - https://api.openai.com:443
        - https://search.example.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:e76a3ff1327bfaac4be6605777d67c600e18c5d4b92002574be959fe44863584
      text: You are incident.
    - path: researcher
      template: false
      digest: sha256:13de2af5e13d864d3f9e3bb6761690ff608a363118dac7277a2d88544bdd65fe
      text: You are opener.
    - path: reviewer
      template: false
      digest: sha256:b8284c2222e84e3031b779b8f1004074f79b84800b9c2de95dcef55f9ebfdcb9
      text: You are judge.
    - path: writer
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
    spec.tools.url: http://kagent-apply.kagent:8085
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: python
    image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:1b6bcbd7576b6d8e8168fc88e750e72d4c143cc6b28c52f98bfe4ea97400a8c5
  templates:
    - path: ""
      name: incident
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:a17e13e2a55bb22c4f09b96fd0bd919251b1fca91714692aae1b221d6b32c4fc
    - path: researcher
      name: opener
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:d5602b60e3d294f79f7d6d04e7d4f8c4afefdde6485b0ccebbfe20a948d53693
    - path: reviewer
      name: judge
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:9baf7d7528a3586240907cae348cd163757a6f4c79d4cee14f68609ba381a8d3
    - path: writer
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
        - researcher
        - reviewer
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: other
      digest: sha256:0f1903bec373db95b328a7cfae58f3def1abbbec5e2865f40211f3ac3a284aa7
      usedBy:
        - writer
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: events
      digest: sha256:1d3aee10e67531d1a9b9f800f0747a08cbc6a309120575b61a4dc00a42fd03e9
      usedBy:
        - researcher
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: search
      digest: sha256:a3c98ac63f77005d41e1725e230abd3e59529f73b5aed8201b4fc9aba447c04a
      usedBy:
        - ""
        - researcher
        - reviewer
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
        - dedicatedAgentTools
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
        - privateDedicatedTools
      actorTemplate: incident-runtime-0cc7318f080d
      specDigest: sha256:d5e5599a25970227ae538a5e8d75c0402fc0ac63181ea8eae1d4c8e50644854f
      manifest: actortemplates/_top.yaml
    - path: reviewer
      adapter:
        name: python
        format: "1"
      requirements:
        - inputModalities=text
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: incident-runtime-reviewer-17866e1a0584
      specDigest: sha256:0646ad00534df96a0007e8684367b5d6be2f81907876e145f2d397e48ea31376
      manifest: actortemplates/reviewer.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:b21edc4ad133682c8c37e4fcfc69591e1972f3f83c365719e7dc368edda26c05
