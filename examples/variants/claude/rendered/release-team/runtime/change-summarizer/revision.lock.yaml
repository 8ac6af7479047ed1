apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: change-summarizer-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:f86e0960b1ba96b53c3a73358fffd5031f074c64f3afe32c49386a44970ba8e9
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
    name: change-summarizer
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:03057526493ddfd92a6b598d59e840d6f6eac82140bfaa664d2cead06b50776b
    fields:
      harnesses: 29b2f9291380
      modelConfig: fd154e22b179
      systemPrompt: cb663682fae2
      tools: 8c495369e4bb
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:c33b60930838efaed84af54bccd644616ac54bc272117efd5512bbdb9b4f340c
    text: Summarize changes for somebody who did not write them.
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
    actorTemplate: change-summarizer-runtime-6b954116a79a
    specDigest: sha256:d910d1ceab4ab69b8a9bc4004fbea0b02bc1ad1aa974c1da296119bb6e815dfe
    manifest: actortemplates/change-summarizer-runtime-6b954116a79a.yaml
  retained: []
