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
  egress:
    - boundary: ""
      origins:
        - https://api.anthropic.com:443
  prompts:
    - path: ""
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
      actorTemplate: thinker-runtime-081810c65c68
      specDigest: sha256:6f38c4cea5a906155945ae603f5046f8487e144a2129f177d709530dd60bda2c
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:fd09117bcee82099136232bb1b2654802e9acae64ea5ac1fcf5977ca7f99b729
