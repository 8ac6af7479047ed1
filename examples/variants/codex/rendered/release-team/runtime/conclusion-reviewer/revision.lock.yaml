apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: conclusion-reviewer-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:1196d945fab43485cf1fc28a0bafb84bc957d1a7a4fed4a7fe6562b5683b0063
  target: ate.dev/v1alpha1
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: codex
    image: registry.example.com/codex-runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:595dbcf8ad3093156ac5505ae4d99e10f1611ce915b2bef4e0259f329755e5fd
    fields:
      allowedAgentTemplates: 8b5de3c15cac
      codex: 44136fa355b3
      workload: 10bbd3c44ad0
  templates:
  - path: ""
    name: conclusion-reviewer
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:c28131b23d8afe54a8c9608722061cbba571d95bc9af18d7c405160d95d8502d
    fields:
      harnesses: 29b2f9291380
      modelConfig: fd154e22b179
      systemPrompt: f03818126131
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:14e0bee5d0d6b6577db5ad188cc9fbf9afdd34faad89a0a804aeee678f8e07eb
    text: Name every claim that the evidence does not support.
  inputs:
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: default-model
    digest: sha256:02fa959012b9b595bc27f640a6108bca62dd64ba5dfdd4f455a5f4ccfc09b969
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
  egress:
  - boundary: ""
    origins:
    - http://kagent-controller.kagent:8083
    - http://kagent-controller.kagent:8084
    - https://api.openai.com:443
  capabilities:
    record: codex-0.171.0
    version: "1"
    digest: sha256:742e00607feb7ca937fee54bedb98778d6cbebc957c62d92dc61bcb5a2ba3c1c
  boundaries:
  - path: ""
    adapter:
      name: codex
      format: "1"
    requirements:
    - inputModalities=text
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: conclusion-reviewer-runtime-2f4d3f791b5b
    specDigest: sha256:457fd8e98004bfcfb928d7eb301a8e353d92c758b83117b88df1815c1c875115
    manifest: actortemplates/conclusion-reviewer-runtime-2f4d3f791b5b.yaml
  retained: []
