apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop-production
  name: clerk-runtime
spec:
  agents:
    - path: ""
      name: clerk
      models:
        - provider: OpenAI
          model: gpt-5
          config: model
  bindings: []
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
  prompts:
    - path: ""
      template: false
      digest: sha256:d6d3910deb82ad974ec2965a019a2f59033626d14352bb1dbdeafee6dcf60d12
      text: |
        Help with orders.
  target: ateapi/v1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.previewGates: PerTemplateSnapshotLocation
    spec.substrate.resources: 1000m 1073741824
    spec.substrate.workerPoolNamespace: ""
  harness:
    apiVersion: api.kagent.dev/v1alpha3
    name: runtime
    variant: kagent
    image: registry.example.com/kagent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:a5b49ded69b8fef821cba938c0e075875c65b6919b70c2dad6b9990c4a527d9c
  agent:
    apiVersion: api.kagent.dev/v1alpha3
    name: clerk
    specDigest: sha256:1250097721dbe307abdd021e7cacabf052687ddb87bb3d24d3b9a6a3ed9fac67
  templates:
    - path: ""
      name: clerk
      apiVersion: api.kagent.dev/v1alpha3
      specDigest: sha256:a8aacdf3ab815b5932fd126b9abbc28e7dc0f5bc5621fc505e440d46cdbb5153
      inline: true
  inputs:
    - apiVersion: v1
      kind: ConfigMap
      name: prompts
      key: prompt.md
      digest: sha256:d6d3910deb82ad974ec2965a019a2f59033626d14352bb1dbdeafee6dcf60d12
    - apiVersion: api.kagent.dev/v1alpha3
      kind: ModelConfig
      name: model
      digest: sha256:5e0f5f53205d3e4c52600569042d140af6b8e3c3ce58b1c0fed42c304f51bdea
  capabilities:
    record: kagent-runtime
    version: "1"
    digest: sha256:bdee5bd31cfd15da78c1e0baf6d0bf5adac8d5f6cdd19f9bbeaf3b7e43d5f67e
  boundaries:
    - path: ""
      adapter:
        name: python
        format: "1"
      requirements:
        - inputModalities=text
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: clerk-runtime-16389b1d7999
      specDigest: sha256:f4eb55b2707cc87e0c015b99b397d833837b9525ce73e05fffeaf98903d77213
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:7bce254d330afd84e0dfcf37bbf308dd6e81241034a0731b7de96b8445336c63
