apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-coordinator-python-runtime
spec:
  agents:
    - path: ""
      name: incident-coordinator
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
    - path: researcher
      name: incident-researcher
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
    - path: reviewer
      name: incident-reviewer
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
  bindings:
    - path: researcher
      isolation: Shared
      boundary: ""
      description: Research the available evidence before conclusions are drawn.
    - path: reviewer
      isolation: Dedicated
      boundary: reviewer
      description: Review a proposed conclusion for unsupported claims.
  artifacts:
    - source:
        s3:
          bucket: agent-content
          key: plugins/repository-practices.zip
          versionId: 3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY
      treeDigest: sha256:c3ce78add943399ba267745b05464261a2926b6f0878202b8737234c54556ff7
      manifest:
        name: repository-practices
        version: "1.2.0"
      skills:
        - name: code-review
          path: ""
          digest: sha256:5c26c8d3cd1c87145e30c74f3159ea38cf18e051a2e31e01f6b55ac7fcd92c6c
          file: skills/code-review.yaml
  credentials:
    - boundary: ""
      env: OPENAI_API_KEY
      name: model-credentials
      key: token
      bindings:
        - hostname: api.openai.com
          header: authorization
          prefix: "Bearer "
    - boundary: reviewer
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
        - http://kagent-apply.kagent.svc.cluster.local:8085
        - https://api.openai.com:443
      rules:
        - http:
            hostnames:
              - kagent-apply.kagent.svc.cluster.local
            ports:
              numbers:
                - 8085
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
    - boundary: reviewer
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
      digest: sha256:2adffee873bb92e28e41f560ad8b878421bd7b75dd9d1176480394c803e86a39
      text: Coordinate the incident investigation.
    - path: researcher
      template: false
      digest: sha256:476a6d3495c415b553208e55f7a57256e900885bf9edfa5003e8be8b5a2c8ab5
      text: Investigate the available evidence.
    - path: reviewer
      template: false
      digest: sha256:32fd6bbf3a9365079694b895122d0e26e0073d68ce6d464ac655cef6261ed1d2
      text: Review the investigation for unsupported conclusions.
  target: ateapi/v1
  settings:
    spec.artifacts.s3.endpoint: ""
    spec.artifacts.s3.region: eu-central-1
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.previewGates: PerTemplateSnapshotLocation
    spec.substrate.resources: 1000m 1073741824
    spec.substrate.snapshotLocation: s3://agent-snapshots/agent-team
    spec.substrate.workerPool: shared-pool
    spec.substrate.workerPoolNamespace: ""
    spec.tools.url: http://kagent-apply.kagent.svc.cluster.local:8085
  harness:
    apiVersion: kagent.dev/v1alpha2
    name: python-runtime
    variant: python
    image: registry.example.com/agent-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:c94dc02ab7cf526044bbf7d5f82f77767a239e008626d52de3049f23da5716e2
  templates:
    - path: ""
      name: incident-coordinator
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:2f2478bdcdba5c7e6a079ecf7849cc1b2796d9183de783c2698a34f7bb79f6ed
      labels:
        example.com/context: operations
        example.com/purpose: incident
        example.com/runtime: python
    - path: researcher
      name: incident-researcher
      apiVersion: kagent.dev/v1alpha2
      specDigest: sha256:b430ab57b0c10dadfa2278811e53a6409e1a22cca682aebc492f143fc46a8053
      labels:
        example.com/runtime: python
    - path: reviewer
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
      usedBy:
        - ""
        - researcher
        - reviewer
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
        - dedicatedAgentTools
        - inputModalities=text
        - maxNativeAgentDepth>=1
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - nativeAgentTools
        - outputModalities=text
        - privateDedicatedTools
        - skills
      actorTemplate: incident-coordinator-python-runtime-669581b7be84
      specDigest: sha256:e8fbb1657fd950df17303c61f6459354e1c9b1af644f6fb5edbbefc63a30e6ed
      manifest: actortemplates/_top.yaml
    - path: reviewer
      adapter:
        name: python
        format: "1"
      requirements:
        - inputModalities=text
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: incident-coordinator-python-runtime-reviewer-ec229c5cbe5a
      specDigest: sha256:07a2aa063629b6d7ee4bafd61e4bc0fe63c296f674701bef1df6dfa416ccd25e
      manifest: actortemplates/reviewer.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:39d4e3e63769eaa3faed467d8905d85282339f19eb888151023f1ac43170732a
