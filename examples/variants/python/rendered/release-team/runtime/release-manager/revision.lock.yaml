apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: release-manager-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:8096f8f0d3f320d3e37c8c6046fbb1e8aa0a49e4793b1c308b20482ded4e429d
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
    name: release-manager
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:2b074974fdf0cc37153a04c0bd08d15f8c973a2bb10dba2c6976627be3365f05
    fields:
      description: 553db0adca1f
      harnesses: 29b2f9291380
      modelConfig: fd154e22b179
      systemPrompt: 5191f921bd8f
      tools: 3b203de5824b
    labels:
      example.com/purpose: release
    description: Decides whether a release may go out.
  - path: assessor
    name: risk-assessor
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:9127d4da250d6ba141ce3cefa44a488019c59b9694bd1b3840d035229cf6d3a3
    fields:
      harnesses: 29b2f9291380
      modelConfig: fd154e22b179
      systemPrompt: 1e174951a3ae
      tools: 8c495369e4bb
  - path: reviewer
    name: conclusion-reviewer
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:c28131b23d8afe54a8c9608722061cbba571d95bc9af18d7c405160d95d8502d
    fields:
      harnesses: 29b2f9291380
      modelConfig: fd154e22b179
      systemPrompt: f03818126131
  - path: summarizer
    name: change-summarizer
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:03057526493ddfd92a6b598d59e840d6f6eac82140bfaa664d2cead06b50776b
    fields:
      harnesses: 29b2f9291380
      modelConfig: fd154e22b179
      systemPrompt: cb663682fae2
      tools: 8c495369e4bb
  bindings:
  - path: assessor
    isolation: Shared
    boundary: ""
    description: Assess what a set of changes may break.
  - path: reviewer
    isolation: Dedicated
    boundary: reviewer
    description: Review a conclusion for claims that the evidence does not support.
  - path: summarizer
    isolation: Shared
    boundary: ""
    description: Summarize what changed since the last release.
  prompts:
  - path: ""
    template: false
    digest: sha256:d5c374c5ab4dc108a444b87e63acebaa087c5b051acef569ad935a0973ef2cd4
    text: |
      You decide whether a release may go out. Have the changes summarized and the risks assessed,
      then let the conclusion be reviewed before you answer.
  - path: assessor
    template: false
    digest: sha256:da68cafbec3627d2eb1d3b1c6709142524f5323fac1490a45b3cd0636b70bada
    text: Say what the changes may break, and how one would notice.
  - path: reviewer
    template: false
    digest: sha256:14e0bee5d0d6b6577db5ad188cc9fbf9afdd34faad89a0a804aeee678f8e07eb
    text: Name every claim that the evidence does not support.
  - path: summarizer
    template: false
    digest: sha256:c33b60930838efaed84af54bccd644616ac54bc272117efd5512bbdb9b4f340c
    text: Summarize changes for somebody who did not write them.
  inputs:
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: default-model
    digest: sha256:ce4887757470334c2c427f0b1c7eaa08a8f7000948579959dda928b60f055da6
    usedBy:
    - ""
    - assessor
    - reviewer
    - summarizer
  - apiVersion: kagent.dev/v1alpha2
    kind: RemoteMCPServer
    name: repository
    digest: sha256:144e59fca207d921b26653cb15878be7de0313f5df20da838697956cc6ad3dc2
    usedBy:
    - ""
    - assessor
    - summarizer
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
    digest: sha256:f32965d3d487b1c9894e5399bf2cb67aa46c89c6320fd34b223844720539aacd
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
    digest: sha256:08abb32d04d567c112b05d356727080efeaaad5c8d532a6202cbb4ed2a2bbcdd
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
  - boundary: reviewer
    env: OPENAI_API_KEY
    name: model-credentials
    key: token
  egress:
  - boundary: ""
    origins:
    - https://api.openai.com:443
    - https://kagent-apply.kagent:8085
    - https://repository-tools.example.com:443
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
    - mcpCredentials
    - mcpInjection
    - mcpTransports=streamable-http
    - modelProviders=OpenAI
    - nativeAgentTools
    - outputModalities=text
    - privateDedicatedTools
    actorTemplate: release-manager-runtime-a86c232968f9
    specDigest: sha256:e806d01a0016f98877e4f8bf6376749b9ce4f43c0a67f6a5c4f9e23559410ea3
    manifest: actortemplates/release-manager-runtime-a86c232968f9.yaml
  - path: reviewer
    adapter:
      name: python
      format: "1"
    requirements:
    - inputModalities=text
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: release-manager-runtime-reviewer-4b2b961533cd
    specDigest: sha256:ce3d41ecba735d7e88254002ee668c9bc9893bcd00cd307aa6581b708bd29066
    manifest: actortemplates/release-manager-runtime-reviewer-4b2b961533cd.yaml
