apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: conclusion-reviewer-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:2491208cd7e285f6de926db9fb1159158599f4357e31572b81c534ecf424e2ab
  target: ate.dev/v1alpha1
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: python
    image: registry.example.com/python-runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:a93c70c55ad03fd52fd03d0273ebbee812952c367275b535109c749de8c6e315
    fields:
      allowedAgentTemplates: 8b5de3c15cac
      python: 44136fa355b3
      workload: 1db23dd499b4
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
    digest: sha256:ce4887757470334c2c427f0b1c7eaa08a8f7000948579959dda928b60f055da6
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
    record: kagent-runtime
    version: "1"
    digest: sha256:c906e92f269c121e0bddbd1335ec3400323813580b17cee2c645e41a23be463d
  boundaries:
  - path: ""
    adapter:
      name: python
      format: "1"
    requirements:
    - inputModalities=text
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: conclusion-reviewer-runtime-dd5f14a00340
    specDigest: sha256:6b576020fe947733752dd53cbb990516829d995bf8f3af0453027232fe96f21a
    manifest: actortemplates/conclusion-reviewer-runtime-dd5f14a00340.yaml
  retained: []
