apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: conclusion-reviewer-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:09ad2fcb632bf72a4086cb4823f15329beaed0ab6e8e3a243835ec6bfbbff3c3
  target: ate.dev/v1alpha1
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: claude
    image: registry.example.com/claude-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:f18925b1c2f13116d61d9ed4a47e793cfefb11aca0012ca154fab2068681064a
    fields:
      allowedAgentTemplates: 8b5de3c15cac
      claude: 44136fa355b3
      workload: 46c8bba68678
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
    digest: sha256:14d4f71d548fc8608bdff09212b0126226bec2b83f286b11cf394c4c4b12f840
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
  egress:
  - boundary: ""
    origins:
    - https://api.anthropic.com:443
  capabilities:
    record: kagent-runtime-claude
    version: "1"
    digest: sha256:dcb58a624c207eec071e1a6291278fce3b9d8840937261424e32a4c635162072
  boundaries:
  - path: ""
    adapter:
      name: claude
      format: "2"
    requirements:
    - inputModalities=text
    - modelProviders=Anthropic
    - outputModalities=text
    actorTemplate: conclusion-reviewer-runtime-53e83025a2c7
    specDigest: sha256:fc19127c865e2a21ab179a7656174f5d3ad4a5382f31bff4957bce6cc152e003
    manifest: actortemplates/conclusion-reviewer-runtime-53e83025a2c7.yaml
