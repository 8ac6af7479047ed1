apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: templated-runtime
spec:
  agents:
    - path: ""
      name: templated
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
        - https://search.example.com:443
  prompts:
    - path: ""
      template: true
      digest: sha256:e3c51f67949df68fb273c435d9fb58cb55ace5eb1006253586dd8ea7dc24cd4e
      text: "\
        You are templated with <find> <open> \n\
        Be brief.\n"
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
      name: templated
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:18b19a7f3e95d1a078c48dec319d8df19199dd008abb331d988392313815a6d7
  inputs:
    - apiVersion: v1
      kind: ConfigMap
      name: settings
      key: tone
      digest: sha256:213c22ed7234eb11116e1e88f314c73cb3a019b5c87fe224b6ce5665bd9ec50e
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: main
      digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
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
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: templated-runtime-481149c7ba85
      specDigest: sha256:57e312158dfb8d5fdffe655dad0d27fd826a328f353d38f84de21ea4d9d7fb66
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:c806608a56d068ba61ad2d9798f58db825276037eef361eddb5ba321a5777028
