apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-coordinator-python-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:9cbe8ccf64022faed33789af0afed6448dd316d7bbb6981ee5761c8ca4d6ff8f
  target: ate.dev/v1alpha1
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: python-runtime
    variant: python
    image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:c94dc02ab7cf526044bbf7d5f82f77767a239e008626d52de3049f23da5716e2
    fields:
      allowedAgentTemplates: 3bbdbf116380
      python: 44136fa355b3
      workload: bae8bb4be6d9
  templates:
  - path: ""
    name: incident-coordinator
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:2f2478bdcdba5c7e6a079ecf7849cc1b2796d9183de783c2698a34f7bb79f6ed
    fields:
      harnesses: cd3c1913872e
      modelConfig: fd154e22b179
      plugins: 4fca4bd3f016
      systemPrompt: d5245f62ed1e
      tools: cecdbc4fdd2d
    labels:
      example.com/context: operations
      example.com/purpose: incident
      example.com/runtime: python
  - path: researcher
    name: incident-researcher
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:b430ab57b0c10dadfa2278811e53a6409e1a22cca682aebc492f143fc46a8053
    fields:
      harnesses: cd3c1913872e
      modelConfig: fd154e22b179
      systemPrompt: 98be1d4d6f2f
    labels:
      example.com/runtime: python
  - path: reviewer
    name: incident-reviewer
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:3e9e81ef2af0ac35a7656642c8916e5297852ef87098c68284382a1daaf7f373
    fields:
      harnesses: cd3c1913872e
      modelConfig: fd154e22b179
      systemPrompt: d94349f02c62
    labels:
      example.com/runtime: python
  bindings:
  - path: researcher
    isolation: Shared
    boundary: ""
    description: Research the available evidence before conclusions are drawn.
  - path: reviewer
    isolation: Dedicated
    boundary: reviewer
    description: Review a proposed conclusion for unsupported claims.
  prompts:
  - path: ""
    template: false
    digest: sha256:2adffee873bb92e28e41f560ad8b878421bd7b75dd9d1176480394c803e86a39
    text: Coordinate the incident investigation.
  - path: researcher
    template: false
    digest: sha256:476a6d3495c415b553208e55f7a57256e900885bf9edfa5003e8be8b5a2c8ab5
    text: Investigate the available evidence.
  - path: reviewer
    template: false
    digest: sha256:32fd6bbf3a9365079694b895122d0e26e0073d68ce6d464ac655cef6261ed1d2
    text: Review the investigation for unsupported conclusions.
  inputs:
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: default-model
    digest: sha256:ce4887757470334c2c427f0b1c7eaa08a8f7000948579959dda928b60f055da6
    usedBy:
    - ""
    - researcher
    - reviewer
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.artifacts.s3.endpoint
    digest: sha256:74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.artifacts.s3.region
    digest: sha256:830f45bf08cb77974ae8ea55f9ec8cc76e86aeab5933643fb7873925d7294134
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.controller.name
    digest: sha256:cfcb34e813a1014331df9c3fe2c66458ba79e5458a807ca24218afa68d8effcd
    usedBy:
    - ""
    - reviewer
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.controller.namespace
    digest: sha256:211eca58b247e4af0149da6c57c9f079c1e0a115c4f1aacd6395c3fd0d31dae4
    usedBy:
    - ""
    - reviewer
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.pauseImage
    digest: sha256:e4b1c43551de085e615a704179fc358ab3b255686b532ed0e29bc5f5d9d53d65
    usedBy:
    - ""
    - reviewer
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.snapshotLocation
    digest: sha256:2c9516f45f2602edbb835066f47bfdef3da03848ac46b1eb5b340a19d5767699
    usedBy:
    - ""
    - reviewer
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.workerPool
    digest: sha256:3e6d29dd1ef16d4d5c22fbb3a2c732240bc52386f2b674f925466b9e70d8b6da
    usedBy:
    - ""
    - reviewer
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.tools.url
    digest: sha256:e0ff883083e0910fe4f3c03f30f0287de86dd0026c7b18ed46a6544b751dfdf8
    usedBy:
    - ""
  artifacts:
  - source:
      s3:
        bucket: agent-content
        key: plugins/repository-practices.zip
        versionId: 3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY
    treeDigest: sha256:c3ce78add943399ba267745b05464261a2926b6f0878202b8737234c54556ff7
    manifest:
      name: repository-practices
      version: "1.2.0"
    skills:
    - name: code-review
      path: ""
      digest: sha256:5c26c8d3cd1c87145e30c74f3159ea38cf18e051a2e31e01f6b55ac7fcd92c6c
  credentials:
  - boundary: ""
    env: OPENAI_API_KEY
    name: model-credentials
    key: token
  - boundary: reviewer
    env: OPENAI_API_KEY
    name: model-credentials
    key: token
  egress:
  - boundary: ""
    origins:
    - http://kagent-apply.kagent:8085
    - https://api.openai.com:443
  - boundary: reviewer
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
    - dedicatedAgentTools
    - inputModalities=text
    - maxNativeAgentDepth>=1
    - mcpInjection
    - mcpTransports=streamable-http
    - modelProviders=OpenAI
    - nativeAgentTools
    - outputModalities=text
    - privateDedicatedTools
    - skills
    actorTemplate: incident-coordinator-python-runtime-efb3ac366d57
    specDigest: sha256:5ab29d4edc9fecea02d9aaa290741ceec2d591472c52cebdf333f47055ff060a
    manifest: actortemplates/incident-coordinator-python-runtime-efb3ac366d57.yaml
  - path: reviewer
    adapter:
      name: python
      format: "1"
    requirements:
    - inputModalities=text
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: incident-coordinator-python-runtime-reviewer-65c7f058e1dc
    specDigest: sha256:11e03dd530d326e964cd1967705bb31877af873ca8c1cbccb0723db5e729953a
    manifest: actortemplates/incident-coordinator-python-runtime-reviewer-65c7f058e1dc.yaml
