apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: team
  name: unusual-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  agents:
    - path: ""
      name: unusual
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
    - path: teller
      name: strange
      models:
        - provider: OpenAI
          model: gpt-5-mini
          config: main
  bindings:
    - path: teller
      isolation: Shared
      boundary: ""
      description: 'Says: "Größe" \ ${HOME}'
  artifacts: []
  credentials:
    - boundary: ""
      env: OPENAI_API_KEY
      name: llm
      key: token
  egress:
    - boundary: ""
      origins:
        - https://api.openai.com:443
  prompts:
    - path: ""
      template: false
      digest: sha256:6e386397c7682d1f6fb228dedb154bbf4e571db93da7f79785176d70bc212176
      text: |
        Quote "this", and '''that''' and """those"""; a back\\slash, a tab\there, $HOME, ${HOME}, `ls`, %s.

        Größe 大小 🚀
    - path: teller
      template: false
      digest: sha256:6e386397c7682d1f6fb228dedb154bbf4e571db93da7f79785176d70bc212176
      text: |
        Quote "this", and '''that''' and """those"""; a back\\slash, a tab\there, $HOME, ${HOME}, `ls`, %s.

        Größe 大小 🚀
  target: ate.dev/v1alpha1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.pauseImage: registry.example.com/pause@sha256:0000000000000000000000000000000000000000000000000000000000000000
    spec.substrate.snapshotLocation: s3://snapshots/golden
    spec.substrate.workerPool: shared
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: runtime
    variant: python
    image: registry.example.com/python@sha256:0000000000000000000000000000000000000000000000000000000000000000
    specDigest: sha256:1b6bcbd7576b6d8e8168fc88e750e72d4c143cc6b28c52f98bfe4ea97400a8c5
  templates:
    - path: ""
      name: unusual
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:9e925e335fa86cb34937f82221dfca4d407a0d4323b4c1b84c6c799a3db882d7
    - path: teller
      name: strange
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:0182e2868561b1b14eddaf24060927fa45bc60be28b148b2df6c2fb299b2469b
  inputs:
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: main
      digest: sha256:17c83cf15790d447849ae79529065e2475fb981a6746f02658fd3fc4f049c9c3
      usedBy:
        - ""
        - teller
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
        - maxNativeAgentDepth>=1
        - modelProviders=OpenAI
        - nativeAgentTools
        - outputModalities=text
      actorTemplate: unusual-runtime-b74435db9bad
      specDigest: sha256:faee8223e16b27d54c77fe55975016055ba748c848cec9bb8d64dc2814068231
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:9b43ecfa5263e4b6e433dbda0835c0dc87b49f0aaa356c1e6d179dd88ef873bb
