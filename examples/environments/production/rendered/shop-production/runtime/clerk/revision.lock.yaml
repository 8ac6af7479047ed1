apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop-production
  name: clerk-runtime
spec:
  schema:
    version: 1
    revision: 1
  revision: sha256:dcecb6c1a072c0323c82bb0feb222409dc71b804733fd31bbd7e1424656706f8
  target: ateapi/v1
  agent:
    apiVersion: api.kagent.dev/v1alpha3
    name: clerk
    fields:
      harnessRef: d2089846d1d9
      template: 4d8c6647700a
  harness:
    apiVersion: api.kagent.dev/v1alpha3
    name: runtime
    variant: kagent
    image: registry.example.com/kagent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:a5b49ded69b8fef821cba938c0e075875c65b6919b70c2dad6b9990c4a527d9c
    fields:
      kagent: 44136fa355b3
      substrate: f47fd5ce881f
      workload: 9207af4521ce
  templates:
  - path: ""
    name: clerk
    apiVersion: api.kagent.dev/v1alpha3
    specDigest: sha256:a8aacdf3ab815b5932fd126b9abbc28e7dc0f5bc5621fc505e440d46cdbb5153
    fields:
      modelConfig: 891c14c67933
      outputSchemaStrict: fcbcf165908d
      systemPromptFrom: 725e75c4f23e
    inline: true
  bindings: []
  prompts:
  - path: ""
    template: false
    digest: sha256:d6d3910deb82ad974ec2965a019a2f59033626d14352bb1dbdeafee6dcf60d12
    text: |
      Help with orders.
  inputs:
  - apiVersion: v1
    kind: ConfigMap
    name: prompts
    key: prompt.md
    digest: sha256:d6d3910deb82ad974ec2965a019a2f59033626d14352bb1dbdeafee6dcf60d12
    usedBy:
    - ""
  - apiVersion: api.kagent.dev/v1alpha3
    kind: ModelConfig
    name: model
    digest: sha256:5e0f5f53205d3e4c52600569042d140af6b8e3c3ce58b1c0fed42c304f51bdea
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
    name: openai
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
            credentialUri: ate-secret://k8s.io/default/shop-production/openai/token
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
    actorTemplate: clerk-runtime-288e6d57f3a9
    specDigest: sha256:ecbb2701a518663c38424b089eb88d83c3d8ad0c72d0a15adae87291b0957e7d
    manifest: actortemplates/clerk-runtime-288e6d57f3a9.yaml
