apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: judge-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:247ca3b264a3076779fc687db5c0a1d3c1889719e482c061417b6a3eac469175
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
    name: judge
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:9baf7d7528a3586240907cae348cd163757a6f4c79d4cee14f68609ba381a8d3
    fields:
      harnesses: 29b2f9291380
      modelConfig: 148f74ffe8f1
      systemPrompt: 5d9a6bc96ef7
      tools: 3dd1d4c5b3aa
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:b8284c2222e84e3031b779b8f1004074f79b84800b9c2de95dcef55f9ebfdcb9
    text: You are judge.
  inputs:
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: main
    digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
    usedBy:
    - ""
  - apiVersion: kagent.dev/v1alpha2
    kind: RemoteMCPServer
    name: search
    digest: sha256:a3c98ac63f77005d41e1725e230abd3e59529f73b5aed8201b4fc9aba447c04a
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
    - mcpInjection
    - mcpTransports=streamable-http
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: judge-runtime-6a53d44c1213
    specDigest: sha256:36d8f96435f4e8547965b901112549d2b0e7cccb9e04eb1c6fe3585659c668df
    manifest: actortemplates/judge-runtime-6a53d44c1213.yaml
