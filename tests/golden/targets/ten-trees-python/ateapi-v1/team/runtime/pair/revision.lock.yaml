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
      bindings:
        - hostname: api.openai.com
          header: authorization
          prefix: "Bearer "
  egress:
    - boundary: ""
      origins:
        - https://api.openai.com:443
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
      actorTemplate: pair-runtime-cd9ef83d5144
      specDigest: sha256:424993150a9b3ea2a0b61ae3e01de1e55ff793d6c5027fcf219ccdd5748a1c96
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:3b86c00950ee3a72ca9d4cd8f1ee4d1a0d01d61823e82efc003006307689967a
