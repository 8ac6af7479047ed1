apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-reviewer-python-runtime
spec:
  agents:
    - path: ""
      name: incident-reviewer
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
      digest: sha256:32fd6bbf3a9365079694b895122d0e26e0073d68ce6d464ac655cef6261ed1d2
      text: Review the investigation for unsupported conclusions.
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
      name: incident-reviewer
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:3e9e81ef2af0ac35a7656642c8916e5297852ef87098c68284382a1daaf7f373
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
      actorTemplate: incident-reviewer-python-runtime-6e05ff437ae4
      specDigest: sha256:9adf51c7c76e0b23fb623734f1090c5f960ac5b94c297f61ba9ae3cdc750c43d
      manifest: actortemplates/_top.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:6fea465677991ec84306e372659acadf165b9e798f073401c4d7a0c18397f783
