apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: risk-assessor-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:ec530f28932958ed5e587ac0c51f3a208d7580f10b0d5018a85bc56c4a7ac11e
  target: ate.dev/v1alpha1
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: python
    image: registry.example.com/python-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:6877faac6b5739a88dc5cbac3f8876edd9ce198296840ffc354ddca0e5be0bbf
    fields:
      allowedAgentTemplates: 8b5de3c15cac
      python: 44136fa355b3
      workload: f34947c20ed0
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
    digest: sha256:ce4887757470334c2c427f0b1c7eaa08a8f7000948579959dda928b60f055da6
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
    actorTemplate: risk-assessor-runtime-e430da5982dd
    specDigest: sha256:e4beef9ce6d1cc56e6fe3c9f437c0786a71afed03829375b29755c7cd54e25c2
    manifest: actortemplates/risk-assessor-runtime-e430da5982dd.yaml
