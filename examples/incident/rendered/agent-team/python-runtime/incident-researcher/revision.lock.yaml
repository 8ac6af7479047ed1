apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-researcher-python-runtime
spec:
  agents:
    - path: ""
      name: incident-researcher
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
      digest: sha256:476a6d3495c415b553208e55f7a57256e900885bf9edfa5003e8be8b5a2c8ab5
      text: Investigate the available evidence.
  target: ateapi/v1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.previewGates: PerTemplateSnapshotLocation
    spec.substrate.resources: 1000m 1073741824
    spec.substrate.snapshotLocation: s3://agent-snapshots/agent-team
    spec.substrate.workerPool: shared-pool
    spec.substrate.workerPoolNamespace: ""
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: python-runtime
    variant: python
    image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:c94dc02ab7cf526044bbf7d5f82f77767a239e008626d52de3049f23da5716e2
  templates:
    - path: ""
      name: incident-researcher
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:b430ab57b0c10dadfa2278811e53a6409e1a22cca682aebc492f143fc46a8053
      labels:
        example.com/runtime: python
  inputs:
    - apiVersion: kagent.dev/v1alpha2
      kind: ModelConfig
      name: default-model
      digest: sha256:ce4887757470334c2c427f0b1c7eaa08a8f7000948579959dda928b60f055da6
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
      actorTemplate: incident-researcher-python-runtime-36b3188f08f9
      specDigest: sha256:e79edc9cb9d4d7febcb6a5dc736aad600854c3394d40a97977a9900d196854c1
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:a53a0d2a01ef57e2a5a889edfeb52d99144669c37f4b8ba0adb83d3da64b30f6
