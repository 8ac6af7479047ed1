apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: conclusion-reviewer-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:d03ff1373c2ccbbb307dd7730bf6cfa84442d6e6c4fb9691c0be415a6f972c93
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
    digest: sha256:1301ebc25deb4ccc3e35e7bcb307495f99f030779ebd58ac44ae60528f6499a6
  boundaries:
  - path: ""
    adapter:
      name: python
      format: "1"
    requirements:
    - inputModalities=text
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: conclusion-reviewer-runtime-01c5a60f051a
    specDigest: sha256:852fc655364d5c89ccb0cc9ce985a253ff32962c88d69f6ae24b49430e5fa0a6
    manifest: actortemplates/conclusion-reviewer-runtime-01c5a60f051a.yaml
