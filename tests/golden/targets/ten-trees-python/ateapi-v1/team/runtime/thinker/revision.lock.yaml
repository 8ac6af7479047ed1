apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: thinker-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:5b72930d2b9f6e62e4c16447804ace49a62fe12a4fc17cde398db741ec8e0e5c
  target: ateapi/v1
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
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:e4455e32c7df5fc8992697bd7225260f55891ce336a5642b79cd01b2eaed4c10
    text: You are thinker.
  inputs:
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: other
    digest: sha256:0f1903bec373db95b328a7cfae58f3def1abbbec5e2865f40211f3ac3a284aa7
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.controller.name
    digest: sha256:cfcb34e813a1014331df9c3fe2c66458ba79e5458a807ca24218afa68d8effcd
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.controller.namespace
    digest: sha256:211eca58b247e4af0149da6c57c9f079c1e0a115c4f1aacd6395c3fd0d31dae4
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.previewGates
    digest: sha256:506f192817afe27616789d38832f1247b439b6b9602b6b8f871d5807993112fb
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.resources
    digest: sha256:9df94852e5ab0d1e0d9a3703249e64f2a25150c4470d688f05c81cf898e2d2ad
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.snapshotLocation
    digest: sha256:a2892a618541c22b7fa7d01a61096c4a8c04776e78f6b9b493f9ed9f9be4517f
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.workerPool
    digest: sha256:cb73c0b07e8ce2644fe897b10b11b088c87bf9650ea6ad800c2f9975032a2ecf
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.workerPoolNamespace
    digest: sha256:74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b
    usedBy:
    - ""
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
    actorTemplate: thinker-runtime-1b1a468edd78
    specDigest: sha256:5fa9fd180d7b68563f26e079064b2ca58acfc07551a9ee534e2b0e192730a6fa
    manifest: actortemplates/thinker-runtime-1b1a468edd78.yaml
