apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: assistant-runtime
spec:
  agents:
    - path: ""
      name: assistant
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
  bindings: []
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
  prompts:
    - path: ""
      template: false
      digest: sha256:41eb7bfd355948b462f81b153f26cd71cb3784ef34bbaef492221bd57aa0fb4c
      text: You answer questions about the team's services.
  target: ateapi/v1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.previewGates: ""
    spec.substrate.resources: 1000m 1073741824
    spec.substrate.workerPoolNamespace: ""
  harness:
    apiVersion: api.kagent.dev/v1alpha3
    name: runtime
    variant: kagent
    image: registry.example.com/kagent-runtime:v0.1.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:b5d94ab9fa0c4a4a890261e9d5b5e608a7b12ed1aabb36e096a41b478f4afabb
  agent:
    apiVersion: api.kagent.dev/v1alpha3
    name: assistant
    specDigest: sha256:1250097721dbe307abdd021e7cacabf052687ddb87bb3d24d3b9a6a3ed9fac67
  templates:
    - path: ""
      name: assistant
      apiVersion: api.kagent.dev/v1alpha3
      specDigest: sha256:53f1fdf5727d382d4240d5781053129212e4e99fa2cc09bafac2cb76d7bcc9c8
      description: Answers questions about the team's services.
      inline: true
  inputs:
    - apiVersion: api.kagent.dev/v1alpha3
      kind: ModelConfig
      name: default-model
      digest: sha256:0ced1647b2c37a430fc614b04a844fc074569ad8827f7221359bd79c890e4eb6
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
      actorTemplate: assistant-runtime-215aa5caa534
      specDigest: sha256:6644b755d4790c86a2c6906cfc6d98ac26d61ef479883e75390c160cdd5b680f
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:af739b7a60179fed63ad586c268b7c2d4150ef71ad4dc85a468ee822abdb6043
