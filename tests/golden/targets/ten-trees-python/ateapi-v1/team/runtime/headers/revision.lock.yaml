apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: headers-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:91df94d4a0d735cd3a9eb349131c00a9ba219e860dff799e9b030967609cdfcf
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
    name: headers
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:1219c3a14821ecb18042f1482d6e425742be318e05bf2bc55931658cde3a77ef
    fields:
      harnesses: 29b2f9291380
      modelConfig: 148f74ffe8f1
      systemPrompt: 2f330de8500b
      tools: 9a5ed79aa2d1
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:bd4657af3d55ce3ef23dadcfebb04499b945ab2bdffab9f2439bf390e6342c58
    text: You are headers.
  inputs:
  - apiVersion: v1
    kind: ConfigMap
    name: settings
    key: region
    digest: sha256:4d0282941aaf2d694ddaa24fca75e503c73ab16fff3884cac12f39f882bc60cb
    usedBy:
    - ""
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: main
    digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
    usedBy:
    - ""
  - apiVersion: kagent.dev/v1alpha2
    kind: RemoteMCPServer
    name: tickets.v2
    digest: sha256:ea86d99da98eceb7de034b7c0497dbd22ada49f1966ff54b608ec7139469a2ed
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
  - boundary: ""
    env: KAGENT_CREDENTIAL_A1E0840C9DC971D9
    name: tickets
    key: token
    bindings:
    - hostname: tickets.example.com
      header: authorization
  egress:
  - boundary: ""
    origins:
    - https://api.openai.com:443
    - https://tickets.example.com:443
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
        - tickets.example.com
        ports:
          numbers:
          - 443
        effects:
          replaceHeaders:
          - header: authorization
            credentialUri: ate-secret://k8s.io/default/team/tickets/token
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
    - mcpCredentials
    - mcpInjection
    - mcpTransports=streamable-http
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: headers-runtime-b333a8f3ff5d
    specDigest: sha256:3b50b3cfbe293e5377efd5e31c75394bc8969b6a3a25e349e3b4e2a7a246f58d
    manifest: actortemplates/headers-runtime-b333a8f3ff5d.yaml
