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
    fields:
      allowedAgentTemplates: 8b5de3c15cac
      env: 610f61fa0288
      python: 44136fa355b3
      workload: d9f3acec3a82
  templates:
  - path: ""
    name: thinker
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:1490855d541fe1eaee1bf69338d5c5df6b166402cfab37fa7d10e66bdd2e087e
    fields:
      harnesses: 29b2f9291380
      modelConfig: feb03dfc4783
      systemPrompt: 333ea9c5c2aa
  inputs:
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: other
    digest: sha256:0f1903bec373db95b328a7cfae58f3def1abbbec5e2865f40211f3ac3a284aa7
  capabilities:
    record: kagent-runtime
    version: "1"
    digest: sha256:1301ebc25deb4ccc3e35e7bcb307495f99f030779ebd58ac44ae60528f6499a6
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
    actorTemplate: thinker-runtime-5807d5ab0b60
    specDigest: sha256:c362b946bfcec488d197470624fa3fd8e4f13231d40d68884756c1797c2e3b62
    manifest: actortemplates/_top.yaml
  schema:
    version: 3
    revision: 1
  revision: sha256:16b57725df8268814041e420231c4f09629e68ca0daf5533c3ea4f89a55a1d5a
