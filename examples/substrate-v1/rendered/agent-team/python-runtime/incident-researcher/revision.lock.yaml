apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-researcher-python-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:db1f285add6d81fa661bff463abe90725c0e0322c20d33c50ccde49d99323331
  target: ateapi/v1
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
    name: incident-researcher
    apiVersion: kagent.dev/v1alpha2
    specDigest: sha256:b430ab57b0c10dadfa2278811e53a6409e1a22cca682aebc492f143fc46a8053
    fields:
      harnesses: cd3c1913872e
      modelConfig: fd154e22b179
      systemPrompt: 98be1d4d6f2f
    labels:
      example.com/runtime: python
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:476a6d3495c415b553208e55f7a57256e900885bf9edfa5003e8be8b5a2c8ab5
    text: Investigate the available evidence.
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
    digest: sha256:2c9516f45f2602edbb835066f47bfdef3da03848ac46b1eb5b340a19d5767699
    usedBy:
    - ""
  - apiVersion: render.kagent.dev/v1alpha1
    kind: RenderConfig
    name: kagent-render
    key: spec.substrate.workerPool
    digest: sha256:3e6d29dd1ef16d4d5c22fbb3a2c732240bc52386f2b674f925466b9e70d8b6da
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
    actorTemplate: incident-researcher-python-runtime-3b9d5220a0e0
    specDigest: sha256:38b90e4015a772e1dc370a87bb73a56b8134840b005d0fcfe7bcd52f8fea4348
    manifest: actortemplates/incident-researcher-python-runtime-3b9d5220a0e0.yaml
