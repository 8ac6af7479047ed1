apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: caller-runtime
spec:
  agents:
    - path: ""
      name: caller
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
    - path: judge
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
  bindings:
    - path: judge
      isolation: Dedicated
      boundary: judge
      description: Judges.
  artifacts: []
  credentials:
    - boundary: ""
      env: OPENAI_API_KEY
      name: llm
      key: token
    - boundary: judge
      env: OPENAI_API_KEY
      name: llm
      key: token
  egress:
    - boundary: ""
      origins:
        - http://kagent-apply.kagent:8085
        - https://api.openai.com:443
    - boundary: judge
      origins:
        - https://api.openai.com:443
        - https://search.example.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:4e6496ba3d43fe39c8bf03361b577350768ebb4572c21a917d9025951d60e63a
      text: You are caller.
    - path: judge
      template: false
      digest: sha256:b8284c2222e84e3031b779b8f1004074f79b84800b9c2de95dcef55f9ebfdcb9
      text: You are judge.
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
      name: caller
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:c43f5f211b57dba6bb5acae48db34553f021417f9725c6b4abf953e1fb8c34c0
    - path: judge
      name: judge
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:9baf7d7528a3586240907cae348cd163757a6f4c79d4cee14f68609ba381a8d3
  inputs:
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: main
      digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
      usedBy:
        - ""
        - judge
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: search
      digest: sha256:a3c98ac63f77005d41e1725e230abd3e59529f73b5aed8201b4fc9aba447c04a
      usedBy:
        - judge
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
        - dedicatedAgentTools
        - inputModalities=text
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: caller-runtime-59d049e2e140
      specDigest: sha256:dedf2fd6a5445e21e9c6f83bb927984085066933aab72d3858412a50cbc856a4
      manifest: actortemplates/_top.yaml
    - path: judge
      adapter:
        name: python
        format: "1"
      requirements:
        - inputModalities=text
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: caller-runtime-judge-6bb5c67fcbaf
      specDigest: sha256:b234e192bbe26a935ec89a1557c139735e82a504ee14954c1f025e73f84c90b9
      manifest: actortemplates/judge.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:903f58e35bfdd97d3d587574ee1b92ad64c1e885f554ac87b2284c18ba41d1a2
