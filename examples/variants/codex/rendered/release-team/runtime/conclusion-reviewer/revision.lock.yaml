apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: conclusion-reviewer-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:bfd5d0ff9281928f92f4dd4ebfc82144f678aa8f8918c482c916bf2b18edd505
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
    - https://api.openai.com:443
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
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: conclusion-reviewer-runtime-19787bff7d19
    specDigest: sha256:e20140cb9132591ae72f50172d16fbdfe66677eab267aaf14a0e3a0d40b16d26
    manifest: actortemplates/conclusion-reviewer-runtime-19787bff7d19.yaml
