apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: aide-runtime
spec:
  agents:
    - path: ""
      name: aide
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
      digest: sha256:6e2e17aac6ee718e96dbc13436ed75db26aebe13ea52a95f539c01b96e3c03b3
      text: You are aide.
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
      name: aide
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:90e3797ac29b77d3d2b94f58c75106f8b0568f8cedb213a7c945695868c2d326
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
      actorTemplate: aide-runtime-a2bc9e3d951c
      specDigest: sha256:ea532d90c8fc393e0759d522f7ead7b03307554faa8a530864218f9ed2aeef0d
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
      actorTemplate: aide-runtime-judge-e3cf344d095c
      specDigest: sha256:87abec8b941b9d973ec4b33b476a76720e037adbe2dd91373ff76477b1f5506a
      manifest: actortemplates/judge.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:edad098b1fd5a9f965bacaa00fae137ebaad540f5bc2cbe931966aa6b7457c27
