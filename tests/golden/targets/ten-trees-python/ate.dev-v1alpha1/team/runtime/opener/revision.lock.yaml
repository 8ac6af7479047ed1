apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: opener-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:8ba7916cb43c89add152e9a2e67428f4d876b134dba6e9080445e1eaf3dbcb73
  target: ate.dev/v1alpha1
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
    name: opener
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:d5602b60e3d294f79f7d6d04e7d4f8c4afefdde6485b0ccebbfe20a948d53693
    fields:
      harnesses: 29b2f9291380
      modelConfig: 148f74ffe8f1
      systemPrompt: af42884c58a7
      tools: ff4461e344ed
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:13de2af5e13d864d3f9e3bb6761690ff608a363118dac7277a2d88544bdd65fe
    text: You are opener.
  inputs:
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: main
    digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
    usedBy:
    - ""
  - apiVersion: kagent.dev/v1alpha2
    kind: RemoteMCPServer
    name: events
    digest: sha256:1d3aee10e67531d1a9b9f800f0747a08cbc6a309120575b61a4dc00a42fd03e9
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
    key: spec.substrate.pauseImage
    digest: sha256:a720708305976797aae9fc9237c558c6a5716accf578048aa120fe0a2157f684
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
    - https://events.example.com:443
    - https://search.example.com:443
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
    - mcpTransports=sse
    - mcpTransports=streamable-http
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: opener-runtime-d73407d4b41c
    specDigest: sha256:20b5c5e2444f4d27a7abd4c66a3a1de1a6666e5694d861708dbc39a2b41c3f0b
    manifest: actortemplates/opener-runtime-d73407d4b41c.yaml
