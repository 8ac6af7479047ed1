apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop
  name: clerk-runtime
spec:
  format: 1
  target: kagent/v1
  harness:
    name: runtime
    apiVersion: api.kagent.dev/v1alpha3
    kagent: {}
    workload.image: registry.example.com/runtime@sha256:1111111111111111111111111111111111111111111111111111111111111111
    substrate.workerPoolRef.name: pool
    substrate.snapshotPolicy.location: s3://snapshots/shop
  runtime: stock-kagent-1.0
  agent:
    name: clerk
    egressPolicyRefs.net: {}
  agents:
    /:
      template: clerk
      modelConfig.name: model
      systemPrompt: Serve each customer of the shop.
      tools:
        - till/list: allowed
        - till/refund: needs approval
  models:
    model:
      provider: OpenAI
      model: small
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
  servers:
    till:
      description: The till.
      url: https://till.example.com/mcp
      headersFrom.Authorization.valueFrom.type: Secret
      headersFrom.Authorization.valueFrom.name: till-admin
      headersFrom.Authorization.valueFrom.key: token
  egressPolicies:
    net:
      destinations:
        - origin: https://packages.example.com
  sandboxes:
    /:
      runsCode: shell
      reaches:
        http://kagent-controller.kagent.svc.cluster.local:8083: {}
        https://api.openai.com:443:
          authorization:
            prefix: "Bearer "
            secret: llm/token # pragma: allowlist secret
            env: OPENAI_API_KEY
        https://packages.example.com:443: {}
        https://till.example.com:443:
          authorization:
            secret: till-admin/token # pragma: allowlist secret
            env: KAGENT_CREDENTIAL_6377D0D417CBFE8C
      builtinTools:
        - bash
        - read_file
        - write_file
        - edit_file
        - list_files
        - grep_file
        - ask_user
      neededBy:
        http://kagent-controller.kagent.svc.cluster.local:8083: Harness/runtime
        https://api.openai.com:443: ModelConfig/model
        https://packages.example.com:443: EgressPolicy/net
        https://till.example.com:443: RemoteMCPServer/till
  revision: sha256:2aa382253566fbbbae1eca075ea71a4899dcec80d5191d25217e058a06151f21
