apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: chief-runtime
spec:
  agents:
    - path: ""
      name: chief
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
    - path: aide
      name: aide
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
    - path: aide/judge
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
    - path: team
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
    - path: team/hand
      name: helper
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
  bindings:
    - path: aide
      isolation: Shared
      boundary: ""
      description: Aids.
    - path: aide/judge
      isolation: Dedicated
      boundary: aide/judge
      description: Judges.
    - path: team
      isolation: Dedicated
      boundary: team
      description: Works.
    - path: team/hand
      isolation: Shared
      boundary: team
      description: Helps.
  artifacts: []
  credentials:
    - boundary: ""
      env: OPENAI_API_KEY
      name: llm
      key: token
    - boundary: aide/judge
      env: OPENAI_API_KEY
      name: llm
      key: token
    - boundary: team
      env: OPENAI_API_KEY
      name: llm
      key: token
  egress:
    - boundary: ""
      origins:
        - http://kagent-apply.kagent:8085
        - https://api.openai.com:443
    - boundary: aide/judge
      origins:
        - https://api.openai.com:443
        - https://search.example.com:443
    - boundary: team
      origins:
        - https://api.openai.com:443
        - https://search.example.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:509c2799076b1294152066571a230117adef5ba5d56294ef96ceed71bd2153a2
      text: You are chief.
    - path: aide
      template: false
      digest: sha256:6e2e17aac6ee718e96dbc13436ed75db26aebe13ea52a95f539c01b96e3c03b3
      text: You are aide.
    - path: aide/judge
      template: false
      digest: sha256:b8284c2222e84e3031b779b8f1004074f79b84800b9c2de95dcef55f9ebfdcb9
      text: You are judge.
    - path: team
      template: false
      digest: sha256:3df9fe519a73940255e9d2c233fac256a3883f68075b1243d41d298eed7c7127
      text: You are crew.
    - path: team/hand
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
    spec.tools.url: http://kagent-apply.kagent:8085
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: python
    image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:1b6bcbd7576b6d8e8168fc88e750e72d4c143cc6b28c52f98bfe4ea97400a8c5
  templates:
    - path: ""
      name: chief
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:7b6c28c9b88ee1d233dfebde52536b7d3f53b7d5f179186f873028d5e65c8979
    - path: aide
      name: aide
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:90e3797ac29b77d3d2b94f58c75106f8b0568f8cedb213a7c945695868c2d326
    - path: aide/judge
      name: judge
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:9baf7d7528a3586240907cae348cd163757a6f4c79d4cee14f68609ba381a8d3
    - path: team
      name: crew
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:923274de8b79d9c7549e9031d95d7799347e8539f47458606f53d3b7ab9a3a72
    - path: team/hand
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
        - aide
        - aide/judge
        - team
        - team/hand
    - apiVersion: kagent.dev/v1alpha2
      kind: RemoteMCPServer
      name: search
      digest: sha256:a3c98ac63f77005d41e1725e230abd3e59529f73b5aed8201b4fc9aba447c04a
      usedBy:
        - aide/judge
        - team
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
        - childTools=own
        - dedicatedAgentTools
        - inputModalities=text
        - maxNativeAgentDepth>=1
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - nativeAgentTools
        - outputModalities=text
        - privateDedicatedTools
      actorTemplate: chief-runtime-08b64fbf76bc
      specDigest: sha256:7a252d4ddbe300e68f70fde4213d6a25f0a43c60060f8d3899740bc1a5f6ec61
      manifest: actortemplates/_top.yaml
    - path: aide/judge
      adapter:
        name: python
        format: "1"
      requirements:
        - inputModalities=text
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: chief-runtime-aide-judge-a292dd208baf
      specDigest: sha256:0406d6f008a9fadb7185a959c23b8dec787ab589399627e6206a5356954af23e
      manifest: actortemplates/aide.judge.yaml
    - path: team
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
      actorTemplate: chief-runtime-team-123ba193ce05
      specDigest: sha256:5ba37b707fe69a87a9648119f1affc3613c3db4b9bf56dee4e606d656d829835
      manifest: actortemplates/team.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:66a2e37fbc3d898103e91b00991a81603c047a53d2e29a0c0c3ebfba99e06295
