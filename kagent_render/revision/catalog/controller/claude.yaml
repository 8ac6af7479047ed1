apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: stock-claude-1.0
spec:
  version: "1"
  adapter: claude
  runtime:
    name: the claude runtime of kagent
    version: "1.x"
  images: []
  default: true
  capabilities:
    nativeAgentTools: {value: true, evidence: &read read in kagent's documentation and source; not run}
    maxNativeAgentDepth: {value: 1, evidence: *read}
    mcpInjection: {value: true, evidence: a binding is accepted but exposes the whole server; not run}
    streaming: {value: true, evidence: *read}
    interruption: {value: unproven}
    inputRequired: {value: true, evidence: *read}
    approvals: {value: true, evidence: *read}
    inputModalities: {value: [text], evidence: *read}
    outputModalities: {value: [text], evidence: *read}
    resume: {value: true, evidence: *read}
    checkpoint: {value: true, evidence: *read}
    skills: {value: true, evidence: *read}
    childTools: {value: [fewer], evidence: a sub-agent lists no tools but may inherit its parent's; not run}
    childModels: {value: true, evidence: *read}
    mcpTransports: {value: [streamable-http, sse], evidence: *read}
    mcpCredentials: {value: true, evidence: *read}
    modelProviders: {value: [Anthropic, Bedrock], evidence: *read}
    actorJwt: {value: true, evidence: *read}
