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
      bindings:
        - hostname: api.openai.com
          header: authorization
          prefix: "Bearer "
    - boundary: aide/judge
      env: OPENAI_API_KEY
      name: llm
      key: token
      bindings:
        - hostname: api.openai.com
          header: authorization
          prefix: "Bearer "
    - boundary: team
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
        - http://kagent-apply.kagent.svc.cluster.local:8085
        - https://api.openai.com:443
      rules:
        - http:
            hostnames:
              - kagent-apply.kagent.svc.cluster.local
            ports:
              numbers:
                - 8085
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
    - boundary: aide/judge
      origins:
        - https://api.openai.com:443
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
              - search.example.com
            ports:
              numbers:
                - 443
    - boundary: team
      origins:
        - https://api.openai.com:443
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
              - search.example.com
            ports:
              numbers:
                - 443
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
  target: ateapi/v1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.previewGates: PerTemplateSnapshotLocation
    spec.substrate.resources: 1000m 1073741824
    spec.substrate.snapshotLocation: s3://snapshots/golden
    spec.substrate.workerPool: shared
    spec.substrate.workerPoolNamespace: ""
    spec.tools.url: http://kagent-apply.kagent.svc.cluster.local:8085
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
      actorTemplate: chief-runtime-e3a8828953ab
      specDigest: sha256:b98b33904e90a5af1cefd57220a4790b1cf6e048d292f839c5fe3a2bd96d7274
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
      actorTemplate: chief-runtime-aide-judge-b1b0c2135507
      specDigest: sha256:2a7ebbaefdada496ace73184c4505c59ee87883fef7a2a8d3524340e68126afc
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
      actorTemplate: chief-runtime-team-34ff0c21d43b
      specDigest: sha256:de4ca0d69f4c6cedb866abe2214f033d65d8145653b78efe8f8c58adbf3f09b4
      manifest: actortemplates/team.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:fbc00327771f5f10eca2981e2ed4e3ec5854336898df269688a3b55502035e11
