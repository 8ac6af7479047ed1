apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: risk-assessor-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:3255a73212cc04f1486393046e169cc7734150b4f177fd5ee884ab3ba4dd9956
  target: ate.dev/v1alpha1
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: claude
    image: registry.example.com/claude-runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:d8b5db2e6b60300158e549343d5e12abf56cf5f7ee36f0732bad5f610de7266e
    fields:
      allowedAgentTemplates: 8b5de3c15cac
      claude: 44136fa355b3
      workload: ce9a886870b9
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
    digest: sha256:14d4f71d548fc8608bdff09212b0126226bec2b83f286b11cf394c4c4b12f840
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
    env: ANTHROPIC_API_KEY
    name: model-credentials
    key: token
  - boundary: ""
    env: KAGENT_CLAUDE_MCP_CREDENTIAL_74079E65FEE32ADD
    name: repository-tools
    key: authorization
  egress:
  - boundary: ""
    origins:
    - http://kagent-controller.kagent:8083
    - http://kagent-controller.kagent:8084
    - https://api.anthropic.com:443
    - https://repository-tools.example.com:443
  capabilities:
    record: claude-code-2.1.332
    version: "1"
    digest: sha256:6375e8bf1f9e95a0dbef5635359970d1f1dedb41a22d6c5097dd8fb4ec7d49f7
  boundaries:
  - path: ""
    adapter:
      name: claude
      format: "1"
    requirements:
    - inputModalities=text
    - mcpCredentials
    - mcpInjection
    - mcpTransports=streamable-http
    - modelProviders=Anthropic
    - outputModalities=text
    actorTemplate: risk-assessor-runtime-4a3428fd90fd
    specDigest: sha256:f48a1243f07b0ee52ad23333c2bbac86990e06e1675302325ebb2696e8076b7b
    manifest: actortemplates/risk-assessor-runtime-4a3428fd90fd.yaml
  retained: []
