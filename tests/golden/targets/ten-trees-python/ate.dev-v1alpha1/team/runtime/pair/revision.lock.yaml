apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: pair-runtime
spec:
  agents:
    - path: ""
      name: pair
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
    - path: first
      name: helper
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
    - path: second
      name: helper
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
  bindings:
    - path: first
      isolation: Shared
      boundary: ""
      description: Goes first.
    - path: second
      isolation: Shared
      boundary: ""
      description: Goes second.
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
  prompts:
    - path: ""
      template: false
      digest: sha256:15b1aa859b983afebd2c32be0c99ea891443abff66b1460803f0d7e8e2187af0
      text: You are pair.
    - path: first
      template: false
      digest: sha256:be0396627f6177b5534457749cabec3fd423bb74642c700c01b140b9bc1f945e
      text: You are helper.
    - path: second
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
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: python
    image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:1b6bcbd7576b6d8e8168fc88e750e72d4c143cc6b28c52f98bfe4ea97400a8c5
  templates:
    - path: ""
      name: pair
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:3c32a90a931961b235cc5d139c3ff06848cbedea4cc3c6f853597edf87f52dbc
    - path: first
      name: helper
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:62d3f71bb48766ccb2453662e3bcb9d0fb621a5b94985dffb6e1505c0414b1f2
      description: Not what its bindings say.
    - path: second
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
        - first
        - second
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
        - maxNativeAgentDepth>=1
        - modelProviders=OpenAI
        - nativeAgentTools
        - outputModalities=text
      actorTemplate: pair-runtime-92fbbf65a98f
      specDigest: sha256:b0a2625e814f06243603d603d352a0f4a70736158771c865d6f52dd5fddb5ac6
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:00288b78c1b4cf47f5f1c654de63f2167eae2eae7f1038f62dcced16465d7379
