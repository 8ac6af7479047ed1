apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: risk-assessor-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:a920bd17bbc506bf67c76de92f0a2df52cf35722360a54a87c9e6cee6580493c
  target: ate.dev/v1alpha1
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: codex
    image: registry.example.com/codex-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:865d39bc5a0f8bf8722d11b162a05a6c3ac1f9ecbc31c75793fbb4ece3be5477
    fields:
      allowedAgentTemplates: 8b5de3c15cac
      codex: 44136fa355b3
      workload: 79c662a8a25e
  templates:
  - path: ""
    name: risk-assessor
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:9127d4da250d6ba141ce3cefa44a488019c59b9694bd1b3840d035229cf6d3a3
    fields:
      harnesses: 29b2f9291380
      modelConfig: fd154e22b179
      systemPrompt: 1e174951a3ae
      tools: 8c495369e4bb
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:da68cafbec3627d2eb1d3b1c6709142524f5323fac1490a45b3cd0636b70bada
    text: Say what the changes may break, and how one would notice.
  inputs:
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: default-model
    digest: sha256:02fa959012b9b595bc27f640a6108bca62dd64ba5dfdd4f455a5f4ccfc09b969
    usedBy:
    - ""
  - apiVersion: kagent.dev/v1alpha2
    kind: RemoteMCPServer
    name: repository
    digest: sha256:144e59fca207d921b26653cb15878be7de0313f5df20da838697956cc6ad3dc2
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
    digest: sha256:e4b1c43551de085e615a704179fc358ab3b255686b532ed0e29bc5f5d9d53d65
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.snapshotLocation
    digest: sha256:f32965d3d487b1c9894e5399bf2cb67aa46c89c6320fd34b223844720539aacd
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.workerPool
    digest: sha256:3e6d29dd1ef16d4d5c22fbb3a2c732240bc52386f2b674f925466b9e70d8b6da
    usedBy:
    - ""
  artifacts: []
  credentials:
  - boundary: ""
    env: OPENAI_API_KEY
    name: model-credentials
    key: token
  - boundary: ""
    env: KAGENT_CREDENTIAL_74079E65FEE32ADD
    name: repository-tools
    key: authorization
  egress:
  - boundary: ""
    origins:
    - https://api.openai.com:443
    - https://repository-tools.example.com:443
  capabilities:
    record: kagent-runtime-codex
    version: "1"
    digest: sha256:01306d257d04edb959042feb0bf58e15435552413f7c083e22a2c3b88ce0adeb
  boundaries:
  - path: ""
    adapter:
      name: codex
      format: "2"
    requirements:
    - inputModalities=text
    - mcpCredentials
    - mcpInjection
    - mcpTransports=streamable-http
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: risk-assessor-runtime-77602c4c90d2
    specDigest: sha256:a97ad6bfcadb953cb6a79d4899c295011220f6583ba322f3bcfc666a56585cea
    manifest: actortemplates/risk-assessor-runtime-77602c4c90d2.yaml
