apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: assistant-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:4a7ca43eeab7f6199731a77c788760f06cb475453c256b3d38ce70b3323bbe63
  target: ateapi/v1
  agent:
    apiVersion: api.kagent.dev/v1alpha3
    name: assistant
    fields:
      harnessRef: d2089846d1d9
      template: 4d8c6647700a
  harness:
    apiVersion: api.kagent.dev/v1alpha3
    name: runtime
    variant: kagent
    image: registry.example.com/kagent-runtime:v0.1.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:fb921f8799f3cd67accfbeec4f5f6b5c41c1a48f8249430c19396c797380d8a1
    fields:
      kagent: 44136fa355b3
      substrate: ed3007a4a829
      workload: 9c49752f9acc
  templates:
  - path: ""
    name: assistant
    apiVersion: api.kagent.dev/v1alpha3
    specDigest: sha256:53f1fdf5727d382d4240d5781053129212e4e99fa2cc09bafac2cb76d7bcc9c8
    fields:
      description: 5454293821b7
      modelConfig: fd154e22b179
      outputSchemaStrict: fcbcf165908d
      systemPrompt: f4f019746444
    description: Answers questions about the team's services.
    inline: true
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:41eb7bfd355948b462f81b153f26cd71cb3784ef34bbaef492221bd57aa0fb4c
    text: You answer questions about the team's services.
  inputs:
  - apiVersion: api.kagent.dev/v1alpha3
    kind: ModelConfig
    name: default-model
    digest: sha256:0ced1647b2c37a430fc614b04a844fc074569ad8827f7221359bd79c890e4eb6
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
    key: spec.substrate.previewGates
    digest: sha256:506f192817afe27616789d38832f1247b439b6b9602b6b8f871d5807993112fb
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.resources
    digest: sha256:9df94852e5ab0d1e0d9a3703249e64f2a25150c4470d688f05c81cf898e2d2ad
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.workerPoolNamespace
    digest: sha256:74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b
    usedBy:
    - ""
  artifacts: []
  credentials:
  - boundary: ""
    env: OPENAI_API_KEY
    name: model-credentials
    key: token
    bindings:
    - hostname: api.openai.com
      header: authorization
      prefix: "Bearer "
  egress:
  - boundary: ""
    origins:
    - https://api.openai.com:443
    rules:
    - https:
        hostnames:
        - api.openai.com
        ports:
          numbers:
          - 443
        effects:
          replaceHeaders:
          - header: authorization
            prefix: "Bearer "
            credentialUri: ate-secret://k8s.io/default/agent-team/model-credentials/token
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
    actorTemplate: assistant-runtime-813bda2acbad
    specDigest: sha256:6786b87a66b7d69a4c6658a40dc7218956b75bef3c0e78ce66a50c906892fea2
    manifest: actortemplates/assistant-runtime-813bda2acbad.yaml
