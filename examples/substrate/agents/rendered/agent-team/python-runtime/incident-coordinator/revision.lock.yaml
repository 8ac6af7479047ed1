apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: agent-team
  name: incident-coordinator-python-runtime
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  format: 2
  target: ateapi/v1
  labels:
    example.com/context: operations
    example.com/purpose: incident
    example.com/runtime: python
  harness:
    name: python-runtime
    apiVersion: kagent.dev/v1alpha2
    python: {}
    workload.image: localhost:5001/kagent-runtime:trial@sha256:0000000000000000000000000000000000000000000000000000000000000000
    substrate.workerPoolRef.name: shared-pool
    allowedAgentTemplates.selector.matchLabels[example.com/runtime]: python
  settings:
    subAgents.url: http://kagent-apply.agent-team.svc.cluster.local:8085
    artifacts.s3.region: eu-central-1
  runtime: kagent-runtime
  agents:
    /:
      template: incident-coordinator
      modelConfig.name: default-model
      systemPrompt: Coordinate the incident investigation.
      tools:
        - agent: researcher
          isolation: Shared
          description: Research the available evidence before conclusions are drawn.
        - agent: reviewer
          isolation: Dedicated
          description: Review a proposed conclusion for unsupported claims.
      plugins:
        - name: repository-practices
          version: "1.2.0"
          s3:
            bucket: agent-content
            key: plugins/repository-practices.zip
            versionId: 3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY
          skills:
            - code-review
    /researcher:
      template: incident-researcher
      modelConfig.name: default-model
      systemPrompt: Investigate the available evidence.
    /reviewer:
      template: incident-reviewer
      modelConfig.name: default-model
      systemPrompt: Review the investigation for unsupported conclusions.
  models:
    default-model:
      provider: OpenAI
      model: scripted
      apiKeySecret: demo-model # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      openAI.baseUrl: http://demo-model.agent-team.svc.cluster.local:8080/v1
  sandboxes:
    /:
      reaches:
        http://demo-model.agent-team.svc.cluster.local:8080:
          authorization:
            prefix: "Bearer "
            secret: demo-model/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_21CCB96E3650B0C1
        http://kagent-apply.agent-team.svc.cluster.local:8085: {}
      neededBy:
        http://demo-model.agent-team.svc.cluster.local:8080: ModelConfig/default-model
        http://kagent-apply.agent-team.svc.cluster.local:8085: DedicatedSubAgents
    /reviewer:
      reaches:
        http://demo-model.agent-team.svc.cluster.local:8080:
          authorization:
            prefix: "Bearer "
            secret: demo-model/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_21CCB96E3650B0C1
      neededBy:
        http://demo-model.agent-team.svc.cluster.local:8080: ModelConfig/default-model
  digests:
    /:
      actorTemplate: incident-coordinator-python-runtime-038978972023@sha256:1766ccc22eb02e2c1de17051cb2127bb9ab8999485194e0e86269047e3d56498
      plugins[0]: sha256:c3ce78add943399ba267745b05464261a2926b6f0878202b8737234c54556ff7
      skills.code-review: sha256:5c26c8d3cd1c87145e30c74f3159ea38cf18e051a2e31e01f6b55ac7fcd92c6c
    /reviewer:
      actorTemplate: incident-coordinator-python-runtime-reviewer-8d237ad6d03f@sha256:d5a2233fb979ad6b25e6bc6b923939854cd716d704c0b763717ba73a494aca16
  revision: sha256:683d93bb8e26ae12b442729d51f2f3eb548ea8e7d59a6d29d060f3d553fd3e52
