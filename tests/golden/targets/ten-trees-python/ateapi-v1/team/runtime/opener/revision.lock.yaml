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
      bindings:
        - hostname: api.openai.com
          header: authorization
          prefix: "Bearer "
  egress:
    - boundary: ""
      origins:
        - https://api.openai.com:443
        - https://events.example.com:443
        - https://search.example.com:443
      rules:
        - https:
            hostnames:
              - api.openai.com
            ports:
              numbers:
                - 443
            effects:
              replaceHeaders:
                - header: authorization
                  prefix: "Bearer "
                  credentialUri: ate-secret://k8s.io/default/team/llm/token
        - https:
            hostnames:
              - events.example.com
            ports:
              numbers:
                - 443
        - https:
            hostnames:
              - search.example.com
            ports:
              numbers:
                - 443
  prompts:
    - path: ""
      template: false
      digest: sha256:13de2af5e13d864d3f9e3bb6761690ff608a363118dac7277a2d88544bdd65fe
      text: You are opener.
  target: ateapi/v1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.previewGates: PerTemplateSnapshotLocation
    spec.substrate.resources: 1000m 1073741824
    spec.substrate.snapshotLocation: s3://snapshots/golden
    spec.substrate.workerPool: shared
    spec.substrate.workerPoolNamespace: ""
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
      actorTemplate: opener-runtime-b5ea2b41bc1f
      specDigest: sha256:20aaf70c57d87323874f6716c39ecfc0f5d1e2e79c66566066fd1a90705f817f
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:93f5a29575f9ed04bf60cefb4690025650939bb14c13e7c4edf0455af87dc790
