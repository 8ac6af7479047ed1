apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: templated-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:21c1152e5bdcd6cf62fc8b17998ef40370d44725a55fff709c56b98a1ef115d7
  target: ateapi/v1
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: python
    image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:1b6bcbd7576b6d8e8168fc88e750e72d4c143cc6b28c52f98bfe4ea97400a8c5
    fields:
      allowedAgentTemplates: 8b5de3c15cac
      env: 610f61fa0288
      python: 44136fa355b3
      workload: d9f3acec3a82
  templates:
  - path: ""
    name: templated
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:18b19a7f3e95d1a078c48dec319d8df19199dd008abb331d988392313815a6d7
    fields:
      harnesses: 29b2f9291380
      modelConfig: 148f74ffe8f1
      promptTemplate: 44d5e9444b4e
      systemPrompt: 80b55ebb0ad0
      tools: 4e09d60c9c79
  bindings: []
  prompts:
  - path: ""
    template: true
    digest: sha256:e3c51f67949df68fb273c435d9fb58cb55ace5eb1006253586dd8ea7dc24cd4e
    text: "You are templated with <find> <open> \nBe brief.\n"
  inputs:
  - apiVersion: v1
    kind: ConfigMap
    name: settings
    key: tone
    digest: sha256:213c22ed7234eb11116e1e88f314c73cb3a019b5c87fe224b6ce5665bd9ec50e
    usedBy:
    - ""
  - apiVersion: kagent.dev/v1alpha2
    kind: ModelConfig
    name: main
    digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
    usedBy:
    - ""
  - apiVersion: kagent.dev/v1alpha2
    kind: RemoteMCPServer
    name: search
    digest: sha256:a3c98ac63f77005d41e1725e230abd3e59529f73b5aed8201b4fc9aba447c04a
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
    key: spec.substrate.snapshotLocation
    digest: sha256:a2892a618541c22b7fa7d01a61096c4a8c04776e78f6b9b493f9ed9f9be4517f
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.workerPool
    digest: sha256:cb73c0b07e8ce2644fe897b10b11b088c87bf9650ea6ad800c2f9975032a2ecf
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
    name: llm
    key: token
    bindings:
    - hostname: api.openai.com
      header: authorization
      prefix: "Bearer "
  egress:
  - boundary: ""
    origins:
    - https://api.openai.com:443
    - https://search.example.com:443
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
            credentialUri: ate-secret://k8s.io/default/team/llm/token
    - https:
        hostnames:
        - search.example.com
        ports:
          numbers:
          - 443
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
    - mcpInjection
    - mcpTransports=streamable-http
    - modelProviders=OpenAI
    - outputModalities=text
    actorTemplate: templated-runtime-3efb73d4495d
    specDigest: sha256:683f131710c5c5d81d20dd85d1e3752f4877f29d1cf47ad8d498059127622f97
    manifest: actortemplates/templated-runtime-3efb73d4495d.yaml
