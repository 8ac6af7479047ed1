apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: release-team
  name: release-manager-runtime
spec:
  agents:
    - path: ""
      name: release-manager
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
      servers:
        - kind: RemoteMCPServer
          name: repository
          url: https://repository-tools.example.com/mcp
          tools:
            repository/list_commits: allowed
            repository/read_file: allowed
    - path: assessor
      name: risk-assessor
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
      servers:
        - kind: RemoteMCPServer
          name: repository
          url: https://repository-tools.example.com/mcp
          tools:
            repository/list_commits: allowed
            repository/read_file: allowed
    - path: reviewer
      name: conclusion-reviewer
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
    - path: summarizer
      name: change-summarizer
      models:
        - provider: OpenAI
          model: gpt-6.1-terra
          config: default-model
      servers:
        - kind: RemoteMCPServer
          name: repository
          url: https://repository-tools.example.com/mcp
          tools:
            repository/list_commits: allowed
            repository/read_file: allowed
  bindings:
    - path: assessor
      isolation: Shared
      boundary: ""
      description: Assess what a set of changes may break.
    - path: reviewer
      isolation: Dedicated
      boundary: reviewer
      description: Review a conclusion for claims that the evidence does not support.
    - path: summarizer
      isolation: Shared
      boundary: ""
      description: Summarize what changed since the last release.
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
    - boundary: ""
      env: KAGENT_CREDENTIAL_74079E65FEE32ADD
      name: repository-tools
      key: authorization
      bindings:
        - hostname: repository-tools.example.com
          header: authorization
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
        - https://repository-tools.example.com:443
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
                  credentialUri: ate-secret://k8s.io/default/release-team/model-credentials/token
        - https:
            hostnames:
              - repository-tools.example.com
            ports:
              numbers:
                - 443
            effects:
              replaceHeaders:
                - header: authorization
                  credentialUri: ate-secret://k8s.io/default/release-team/repository-tools/authorization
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
                  credentialUri: ate-secret://k8s.io/default/release-team/model-credentials/token
  prompts:
    - path: ""
      template: false
      digest: sha256:d5c374c5ab4dc108a444b87e63acebaa087c5b051acef569ad935a0973ef2cd4
      text: |
        You decide whether a release may go out. Have the changes summarized and the risks assessed,
        then let the conclusion be reviewed before you answer.
    - path: assessor
      template: false
      digest: sha256:da68cafbec3627d2eb1d3b1c6709142524f5323fac1490a45b3cd0636b70bada
      text: Say what the changes may break, and how one would notice.
    - path: reviewer
      template: false
      digest: sha256:14e0bee5d0d6b6577db5ad188cc9fbf9afdd34faad89a0a804aeee678f8e07eb
      text: Name every claim that the evidence does not support.
    - path: summarizer
      template: false
      digest: sha256:c33b60930838efaed84af54bccd644616ac54bc272117efd5512bbdb9b4f340c
      text: Summarize changes for somebody who did not write them.
  target: ateapi/v1
  settings:
    spec.controller.name: kagent-controller
    spec.controller.namespace: kagent
    spec.substrate.previewGates: PerTemplateSnapshotLocation
    spec.substrate.resources: 1000m 1073741824
    spec.substrate.workerPoolNamespace: ""
    spec.tools.url: http://kagent-apply.kagent.svc.cluster.local:8085
  harness:
    apiVersion: api.kagent.dev/v1alpha3
    name: runtime
    variant: codex
    image: registry.example.com/codex-runtime@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
    specDigest: sha256:a7c087d0ed8d31f67364fce7d619e7b99ab265b3a3e4cbaef95ef487d73314e1
  agent:
    apiVersion: api.kagent.dev/v1alpha3
    name: release-manager
    specDigest: sha256:a7738b79c6602143b161cd5e02d0594c01f8713862f9ff194b57e3edea9b590d
  templates:
    - path: ""
      name: release-manager
      apiVersion: api.kagent.dev/v1alpha3
      specDigest: sha256:e9fcefc0e3a979dbfd5c7eed2cf081c7a0e61955c56021eb91cb0a323e902cdd
      description: Decides whether a release may go out.
    - path: assessor
      name: risk-assessor
      apiVersion: api.kagent.dev/v1alpha3
      specDigest: sha256:ec2c5aa5f94c3291414a53f0674b471c3d034cc7fe0eee1664d9d3ee1f97b663
    - path: reviewer
      name: conclusion-reviewer
      apiVersion: api.kagent.dev/v1alpha3
      specDigest: sha256:3d3157ee5a85f7964c8cc8c0b073f80b4a67443142833f0185d7bd5eaf2159f9
    - path: summarizer
      name: change-summarizer
      apiVersion: api.kagent.dev/v1alpha3
      specDigest: sha256:278c48af3a33243c1e5787e28f0d0dd8980b2b59618ad78d83f7db9f2ef7b366
  inputs:
    - apiVersion: api.kagent.dev/v1alpha3
      kind: ModelConfig
      name: default-model
      digest: sha256:456f600cf4b80b51b8ea6e1e004d3573ef6f1bb589e7e5c8ad6d29201aa12430
      usedBy:
        - ""
        - assessor
        - reviewer
        - summarizer
    - apiVersion: api.kagent.dev/v1alpha3
      kind: RemoteMCPServer
      name: repository
      digest: sha256:144e59fca207d921b26653cb15878be7de0313f5df20da838697956cc6ad3dc2
      usedBy:
        - ""
        - assessor
        - summarizer
  capabilities:
    record: kagent-runtime-codex
    version: "1"
    digest: sha256:e65cb0f38ca5021e155e3e70aec4e8984bd8821c495b838aa901892d2524d22e
  boundaries:
    - path: ""
      adapter:
        name: codex
        format: "3"
      requirements:
        - dedicatedAgentTools
        - inputModalities=text
        - maxNativeAgentDepth>=1
        - mcpCredentials
        - mcpInjection
        - mcpTransports=streamable-http
        - modelProviders=OpenAI
        - nativeAgentTools
        - outputModalities=text
        - privateDedicatedTools
      actorTemplate: release-manager-runtime-c87a76144d1a
      specDigest: sha256:e636453a65c7728bcd93d32db382f7c8a2d9536f206fc930c3a0a08e743f0400
      manifest: actortemplates/_top.yaml
    - path: reviewer
      adapter:
        name: codex
        format: "3"
      requirements:
        - inputModalities=text
        - modelProviders=OpenAI
        - outputModalities=text
      actorTemplate: release-manager-runtime-reviewer-3336344030dc
      specDigest: sha256:874c788edf1ed105de1863d8cd957eada66e83fdf83679af23b263817a05df8d
      manifest: actortemplates/reviewer.yaml
  schema:
    version: 4
    revision: 1
  revision: sha256:bf49745495f24dd8672381a81bcc374b6ec777fb9c44c6c46e070310467b1bd4
