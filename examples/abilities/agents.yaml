apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: medic, namespace: ops, labels: {env: prod}}
spec:
  type: Declarative
  description: Finds out why Pods fail.
  declarative:
    modelConfig: chat
    systemMessage: Find out why Pods fail.
    tools:
    - type: McpServer
      mcpServer:
        apiGroup: kagent.dev
        kind: RemoteMCPServer
        name: cluster
        toolNames: [k8s_get_events, k8s_delete_resource]
        requireApproval: [k8s_delete_resource]
---
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: analyst, namespace: ops}
spec:
  type: Declarative
  description: Explains metrics.
  declarative:
    modelConfig: chat
    systemMessage: Explain the cluster's metrics.
    tools:
    - type: McpServer
      mcpServer:
        apiGroup: kagent.dev
        kind: RemoteMCPServer
        name: cluster
        toolNames: [k8s_get_resources, prometheus_query_tool]
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {name: chat, namespace: ops}
spec: {provider: OpenAI, model: gpt-6.1-terra, apiKeySecret: openai, apiKeySecretKey: token}
