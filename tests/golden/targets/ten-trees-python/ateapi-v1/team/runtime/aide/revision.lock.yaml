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
      bindings:
        - hostname: api.openai.com
          header: authorization
          prefix: "Bearer "
    - boundary: judge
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
    - boundary: judge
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
      digest: sha256:6e2e17aac6ee718e96dbc13436ed75db26aebe13ea52a95f539c01b96e3c03b3
      text: You are aide.
    - path: judge
      template: false
      digest: sha256:b8284c2222e84e3031b779b8f1004074f79b84800b9c2de95dcef55f9ebfdcb9
      text: You are judge.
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
      actorTemplate: aide-runtime-3a0226ef0a6d
      specDigest: sha256:1029ee7f06e388797259d48e9e59e9452f2c771d92086d86d8fba9ca39357f4c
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
      actorTemplate: aide-runtime-judge-7a445771a626
      specDigest: sha256:8f5aa842d9c5ccc17a8c68e8704305640bd6d2e0217d93a491ed7ba63ac7aeb1
      manifest: actortemplates/judge.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:1309d52fdfb892b502c6a0ae1633849be28d8701e617977ec19ba75d6e2497f8
