# One agent for each model provider.
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {namespace: team, name: runtime}
spec:
  python: {}
  workload: {command: [/runtime], image: "registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000"}
  allowedAgentTemplates: {selector: {}}
---
apiVersion: v1
kind: Secret
metadata: {namespace: team, name: aws}
data: {AWS_ACCESS_KEY_ID: eA==, AWS_SECRET_ACCESS_KEY: eA==, AWS_SESSION_TOKEN: eA==}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: openai}
spec:
  modelConfig: {name: openai}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: openai}
spec: {provider: OpenAI, model: m, apiKeySecret: llm, apiKeySecretKey: token, openAI: {baseUrl: 'https://llm.example.com/v1', temperature: '0.70', topP: '1', maxTokens: 100, seed: 7, apiFormat: responses}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: anthropic}
spec:
  modelConfig: {name: anthropic}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: anthropic}
spec: {provider: Anthropic, model: m, apiKeySecret: llm, apiKeySecretKey: token, anthropic: {topK: 5}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: azure}
spec:
  modelConfig: {name: azure}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: azure}
spec: {provider: AzureOpenAI, model: m, apiKeySecret: llm, apiKeySecretKey: token, azureOpenAI: {azureEndpoint: 'https://acme.openai.azure.com', apiVersion: '2024-10-21', azureDeployment: d}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: ollama}
spec:
  modelConfig: {name: ollama}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: ollama}
spec: {provider: Ollama, model: m, ollama: {host: 'http://ollama:11434'}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: gemini}
spec:
  modelConfig: {name: gemini}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: gemini}
spec: {provider: Gemini, model: m, apiKeySecret: llm, apiKeySecretKey: token, gemini: {maxOutputTokens: 9}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: vertex}
spec:
  modelConfig: {name: vertex}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: vertex}
spec: {provider: GeminiVertexAI, model: m, geminiVertexAI: {projectID: p, location: europe-west1}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: anthropic-vertex}
spec:
  modelConfig: {name: anthropic-vertex}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: anthropic-vertex}
spec: {provider: AnthropicVertexAI, model: m, anthropicVertexAI: {projectID: p, location: global}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: bedrock}
spec:
  modelConfig: {name: bedrock}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: bedrock}
spec: {provider: Bedrock, model: m, apiKeySecret: aws, bedrock: {region: eu-central-1, promptCaching: true, guardrail: {identifier: g, version: '1'}, additionalModelRequestFields: {b: 1.5, a: [x]}}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: sap}
spec:
  modelConfig: {name: sap}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: sap}
spec: {provider: SAPAICore, model: m, apiKeySecret: sap, sapAICore: {baseUrl: 'https://ai.example.com', authUrl: 'https://auth.example.com/token'}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: foundry}
spec:
  modelConfig: {name: foundry}
  systemPrompt: Say which model you are.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: foundry}
spec: {provider: Foundry, model: m, apiKeySecret: llm, apiKeySecretKey: token, foundry: {endpoint: 'https://f.example.com', deployment: d}}
