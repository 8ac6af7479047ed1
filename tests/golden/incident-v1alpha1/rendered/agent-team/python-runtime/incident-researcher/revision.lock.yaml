apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-researcher-python-runtime
spec:
  agents:
    - path: ""
      name: incident-researcher
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
  bindings: []
  artifacts: []
  credentials:
    - boundary: ""
      env: OPENAI_API_KEY
      name: model-credentials
      key: token
  egress:
    - boundary: ""
      origins:
        - https://api.openai.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:476a6d3495c415b553208e55f7a57256e900885bf9edfa5003e8be8b5a2c8ab5
      text: Investigate the available evidence.
  target: ate.dev/v1alpha1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.pauseImage: registry.k8s.io/pause:3.10.2@sha256:f548e0e8e3dc1896ca956272154dde3314e8cc4fde0a57577ee9fa1c63f5baf4
    spec.substrate.snapshotLocation: s3://agent-snapshots/agent-team
    spec.substrate.workerPool: shared-pool
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: python-runtime
    variant: python
    image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:c94dc02ab7cf526044bbf7d5f82f77767a239e008626d52de3049f23da5716e2
  templates:
    - path: ""
      name: incident-researcher
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:b430ab57b0c10dadfa2278811e53a6409e1a22cca682aebc492f143fc46a8053
      labels:
        example.com/runtime: python
  inputs:
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: default-model
      digest: sha256:ce4887757470334c2c427f0b1c7eaa08a8f7000948579959dda928b60f055da6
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
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: incident-researcher-python-runtime-d2e5c8bd636d
      specDigest: sha256:05b54fc98140f4042eef189ab332a37256f338f2f08e1c9370881fcf9cfa1bb0
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:b672c0217806152cab4202a7af19a40dc3d7584a97db7633cce430e4d242d864
