apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: byo
spec:
  version: "1"
  adapter: byo
  runtime:
    name: your image, version
    version: unknown
  images: []
  default: true
  # Nothing is known about the user's own image. `kagent-apply conformance` can write a record for it.
  capabilities:
    inputModalities:
      value: [text]
      others: unproven
      evidence: assumed of every A2A server
    outputModalities:
      value: [text]
      others: unproven
      evidence: assumed of every A2A server
    nativeAgentTools: {value: unproven}
    maxNativeAgentDepth: {value: unproven}
    dedicatedAgentTools: {value: unproven}
    mcpInjection: {value: unproven}
    streaming: {value: unproven}
    interruption: {value: unproven}
    inputRequired: {value: unproven}
    approvals: {value: unproven}
    resume: {value: unproven}
    checkpoint: {value: unproven}
    skills: {value: unproven}
    childSkills: {value: unproven}
    childTools: {value: unproven}
    privateDedicatedTools: {value: unproven}
    childModels: {value: unproven}
    mcpTransports: {value: unproven}
    mcpCredentials: {value: unproven}
    modelProviders: {value: unproven}
    modelOptions: {value: unproven}
    actorJwt: {value: unproven}
