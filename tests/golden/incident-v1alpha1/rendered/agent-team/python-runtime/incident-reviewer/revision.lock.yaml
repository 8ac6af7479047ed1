apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-reviewer-python-runtime
spec:
  agents:
    - path: ""
      name: incident-reviewer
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
      digest: sha256:32fd6bbf3a9365079694b895122d0e26e0073d68ce6d464ac655cef6261ed1d2
      text: Review the investigation for unsupported conclusions.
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
      name: incident-reviewer
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:3e9e81ef2af0ac35a7656642c8916e5297852ef87098c68284382a1daaf7f373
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
      actorTemplate: incident-reviewer-python-runtime-d82eb5259f59
      specDigest: sha256:958b4b5d71ef63e177be99089b4f18e53ba9865c3485ca0bbbe0224c26c267be
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:e5a6d6304b24bdaab0852e0babd1b3e64c0fb97423bc55ac197a930ba06c1024
