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
      digest: sha256:4e6496ba3d43fe39c8bf03361b577350768ebb4572c21a917d9025951d60e63a
      text: You are caller.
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
      actorTemplate: caller-runtime-d5e6561b1c77
      specDigest: sha256:dbf0ed7238b18840a9dd121c97792ee830cb5e6c401cc075171dbf4bd306cfa4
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
      actorTemplate: caller-runtime-judge-d032f7abaf9e
      specDigest: sha256:5b0fd5790780afb9b9806ec657eb30bdb3b9db187f2d4859f3d331fc80dabf87
      manifest: actortemplates/judge.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:fa656f3e5f888e6d9531264ff0250b971d9ce7ac9e53ea2f075153fbfa594b1a
