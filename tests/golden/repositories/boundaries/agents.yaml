# Alternating Shared and Dedicated bindings: one pair with three boundaries and a template used twice.
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {namespace: team, name: runtime}
spec:
  python: {}
  workload: {image: "registry.example.com/runtime@sha256:0000000000000000000000000000000000000000000000000000000000000000"}
  env:
  - {name: OPENAI_ORGANIZATION, value: house}
  allowedAgentTemplates: {selector: {}}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: lead}
spec:
  description: Leads.
  modelConfig: {name: large}
  systemPrompt: |
    Lead.

    Ask before you act.
  tools:
  - agent: {name: fact-finder, description: Finds facts., templateRef: {name: finder}}
  - agent: {name: Judge, description: Judges., templateRef: {name: judge}, isolation: Dedicated}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: judge}
spec:
  modelConfig: {name: small}
  systemPrompt: "Judge what you are given:\tfairly."
  tools:
  - agent: {name: fact-finder, description: Checks facts., templateRef: {name: finder}}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: finder}
spec:
  modelConfig: {name: large}
  tools:
  - mcp: {server: {kind: MCPServer, name: archive}, tools: [read]}
  - agent: {name: sceptic, description: Doubts., templateRef: {name: sceptic}, isolation: Dedicated}
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {namespace: team, name: sceptic}
spec:
  modelConfig: {name: small}
  systemPrompt: Doubt.
  harnesses: {include: [{name: runtime}]}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: large}
spec: {model: gpt-5, apiKeySecret: llm, apiKeySecretKey: token, openAI: {organization: acme, reasoningEffort: high}}
---
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: small}
spec: {provider: Ollama, model: qwen3, ollama: {host: "ollama.models:11434", options: {num_predict: "8192", seed: "1"}}}
---
apiVersion: kagent.dev/v1alpha1
kind: MCPServer
metadata: {namespace: team, name: archive}
spec: {deployment: {image: "registry.example.com/archive:1", port: 8080}, transportType: http}
