apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: stock-kagent-1.0
spec:
  version: "1"
  adapter: python
  runtime:
    name: the kagent runtime of kagent
    version: "1.x"
  images: []
  default: true
  capabilities:
    nativeAgentTools: {value: true, evidence: &read read in kagent's documentation and source; not run}
    maxNativeAgentDepth: {value: 1, evidence: *read}
    mcpInjection: {value: true, evidence: *read}
    streaming: {value: true, evidence: *read}
    interruption: {value: unproven}
    inputRequired: {value: true, evidence: *read}
    approvals: {value: true, evidence: *read}
    inputModalities: {value: [text], evidence: *read}
    outputModalities: {value: [text], evidence: *read}
    resume: {value: true, evidence: *read}
    checkpoint: {value: true, evidence: *read}
    skills: {value: true, evidence: *read}
    childSkills: {value: true, evidence: *read}
    childTools: {value: [own, fewer], evidence: *read}
    childModels: {value: true, evidence: *read}
    mcpTransports: {value: [streamable-http, sse], evidence: *read}
    mcpCredentials: {value: true, evidence: *read}
    modelProviders: {value: [OpenAI, Anthropic, Bedrock, AzureOpenAI, Gemini, Mistral, Ollama, Foundry], evidence: *read}
    modelOptions: {value: true, evidence: *read}
    outputSchema: {value: true, evidence: *read}
    memory: {value: true, evidence: *read}
    compaction: {value: true, evidence: *read}
    tokenPassthrough: {value: true, evidence: *read}
    actorJwt: {value: true, evidence: *read}
