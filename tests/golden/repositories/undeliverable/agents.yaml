# One agent for each feature that Substrate cannot deliver to a sandbox.
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {namespace: team, name: runtime}
spec:
  python: {}
  workload: {image: "registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000"}
  allowedAgentTemplates: {selector: {}}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: main}
spec: {provider: OpenAI, model: m, apiKeySecret: llm, apiKeySecretKey: token}
---
apiVersion: v1
kind: Secret
metadata: {namespace: team, name: aws}
data: {AWS_ACCESS_KEY_ID: eA==, AWS_SECRET_ACCESS_KEY: eA==}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: signs}
spec:
  modelConfig: {name: aws}
  systemPrompt: You are signs.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: aws}
spec: {provider: Bedrock, model: m, apiKeySecret: aws, bedrock: {region: eu-central-1}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: exchanges}
spec:
  modelConfig: {name: sap}
  systemPrompt: You are exchanges.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: sap}
spec: {provider: SAPAICore, model: m, apiKeySecret: sap, sapAICore: {baseUrl: 'https://ai.example.com', authUrl: 'https://auth.example.com/oauth/token', resourceGroup: g}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: asks-metadata}
spec:
  modelConfig: {name: vertex}
  systemPrompt: You are asks-metadata.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: vertex}
spec: {provider: GeminiVertexAI, model: m, geminiVertexAI: {projectID: p, location: l}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: mounts}
spec:
  modelConfig: {name: mounted}
  systemPrompt: You are mounts.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: mounted}
spec: {provider: GeminiVertexAI, model: m, apiKeySecret: gcp, apiKeySecretKey: key.json, geminiVertexAI: {projectID: p, location: l}}
---
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {namespace: team, name: with-secret}
spec:
  python: {}
  workload: {image: "registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000"}
  env:
  - {name: EXTRA_TOKEN, credentialRef: {name: extra, key: token}}
  allowedAgentTemplates: {selector: {}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: given-a-secret}
spec:
  modelConfig: {name: main}
  systemPrompt: You are given-a-secret.
  harnesses: {include: [{name: with-secret}]}
---
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {namespace: team, name: with-trust}
spec:
  python: {}
  workload: {image: "registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000"}
  env:
  - {name: SSL_CERT_FILE, value: /etc/ssl/own.pem}
  allowedAgentTemplates: {selector: {}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: trusts-others}
spec:
  modelConfig: {name: main}
  systemPrompt: You are trusts-others.
  harnesses: {include: [{name: with-trust}]}
---
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {namespace: team, name: with-path}
spec:
  python: {}
  workload: {image: "registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000"}
  substrate: {workerPoolRef: {name: pool}, snapshotPolicy: {location: /snapshots}}
  allowedAgentTemplates: {selector: {}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: stored-by-path}
spec:
  modelConfig: {name: main}
  systemPrompt: You are stored-by-path.
  harnesses: {include: [{name: with-path}]}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: calls-an-address}
spec:
  modelConfig: {name: main}
  systemPrompt: You are calls-an-address.
  tools:
  - mcp: {server: {kind: RemoteMCPServer, name: by-address}, tools: [by_address]}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: by-address}
spec:
  description: Serves.
  url: http://10.0.0.7:3000/mcp
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: two-keys}
spec:
  modelConfig: {name: main}
  systemPrompt: You are two-keys.
  tools:
  - mcp: {server: {kind: RemoteMCPServer, name: first-key}, tools: [first_key]}
  - mcp: {server: {kind: RemoteMCPServer, name: second-key}, tools: [second_key]}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: first-key}
spec:
  description: Serves.
  url: https://tools.example.com/first
  headersFrom:
  - {name: Authorization, valueFrom: {type: Secret, name: first, key: token}}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: second-key}
spec:
  description: Serves.
  url: https://tools.example.com/second
  headersFrom:
  - {name: Authorization, valueFrom: {type: Secret, name: second, key: token}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: key-and-value}
spec:
  modelConfig: {name: main}
  systemPrompt: You are key-and-value.
  tools:
  - mcp: {server: {kind: RemoteMCPServer, name: first-key}, tools: [first_key]}
  - mcp: {server: {kind: RemoteMCPServer, name: literal}, tools: [literal]}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: literal}
spec:
  description: Serves.
  url: https://tools.example.com/literal
  headersFrom:
  - {name: Authorization, value: Basic}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: passes-on}
spec:
  modelConfig: {name: passthrough}
  systemPrompt: You are passes-on.
  tools:
  - mcp: {server: {kind: RemoteMCPServer, name: beside-model}, tools: [beside_model]}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: passthrough}
spec: {provider: OpenAI, model: m, apiKeyPassthrough: true}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: beside-model}
spec:
  description: Serves.
  url: https://api.openai.com/mcp
  headersFrom:
  - {name: Authorization, valueFrom: {type: Secret, name: first, key: token}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: both-schemes}
spec:
  modelConfig: {name: main}
  systemPrompt: You are both-schemes.
  tools:
  - mcp: {server: {kind: RemoteMCPServer, name: with-tls}, tools: [with_tls]}
  - mcp: {server: {kind: RemoteMCPServer, name: without-tls}, tools: [without_tls]}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: with-tls}
spec:
  description: Serves.
  url: https://mixed.example.com:8443/mcp
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: without-tls}
spec:
  description: Serves.
  url: http://mixed.example.com:8443/mcp
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: in-clear}
spec:
  modelConfig: {name: main}
  systemPrompt: You are in-clear.
  tools:
  - mcp: {server: {kind: RemoteMCPServer, name: clear}, tools: [clear]}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: clear}
spec:
  description: Serves.
  url: http://clear.example.com/mcp
  headersFrom:
  - {name: Authorization, valueFrom: {type: Secret, name: first, key: token}}
