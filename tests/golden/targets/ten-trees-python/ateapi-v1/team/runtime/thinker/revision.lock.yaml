apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: thinker-runtime
spec:
  agents:
    - path: ""
      name: thinker
      models:
        - provider: Anthropic
          model: claude-haiku-4-5
          config: other
          options:
            maxTokens: "4096"
  bindings: []
  artifacts: []
  credentials:
    - boundary: ""
      env: ANTHROPIC_API_KEY
      name: llm
      key: token
      bindings:
        - hostname: api.anthropic.com
          header: authorization
          prefix: "Bearer "
        - hostname: api.anthropic.com
          header: x-api-key
  egress:
    - boundary: ""
      origins:
        - https://api.anthropic.com:443
      rules:
        - https:
            hostnames:
              - api.anthropic.com
            ports:
              numbers:
                - 443
            effects:
              replaceHeaders:
                - header: authorization
                  prefix: "Bearer "
                  credentialUri: ate-secret://k8s.io/default/team/llm/token
                - header: x-api-key
                  credentialUri: ate-secret://k8s.io/default/team/llm/token
  prompts:
    - path: ""
      template: false
      digest: sha256:e4455e32c7df5fc8992697bd7225260f55891ce336a5642b79cd01b2eaed4c10
      text: You are thinker.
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
      name: thinker
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:1490855d541fe1eaee1bf69338d5c5df6b166402cfab37fa7d10e66bdd2e087e
  inputs:
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: other
      digest: sha256:0f1903bec373db95b328a7cfae58f3def1abbbec5e2865f40211f3ac3a284aa7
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
        - modelOptions=Anthropic.maxTokens
        - modelProviders=Anthropic
        - outputModalities=text
      actorTemplate: thinker-runtime-565309622d41
      specDigest: sha256:eefedf918b17ad46a8d1986dbcb77040d11ccb9f6081d1c9c8e57181615dd1cb
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:2080109d1a6d25e92a4d42304c7cfa37bd8f7b4089abb004d3c7a2edf0a675ae
