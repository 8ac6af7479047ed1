apiVersion: render.kagent.dev/v1alpha1
kind: PreparedRevision
metadata:
  namespace: shop
  name: clerk-agent
spec:
  format: 1
  target: kagent/v0
  harness:
    name: agent
    apiVersion: kagent.dev/v1alpha2
  agents:
    /:
      name: clerk
      model: model
      declarative.modelConfig: model
      type: Declarative
      systemPrompt: Serve.
      tools:
        - till/list: allowed
          mcpServer.apiGroup: kagent.dev
          type: McpServer
  models:
    model:
      apiKeySecret: llm # pragma: allowlist secret
      apiKeySecretKey: token # pragma: allowlist secret
      model: small
      provider: OpenAI
  servers:
    till:
      description: The till.
      headersFrom.Authorization.valueFrom.key: token
      headersFrom.Authorization.valueFrom.name: till-admin
      headersFrom.Authorization.valueFrom.type: Secret
      url: https://till.example.com/mcp
  revision: sha256:1887453393e18a2d7af7844b6d450ad76e25e9ce42da2af1eb293ffec2d86ec4
