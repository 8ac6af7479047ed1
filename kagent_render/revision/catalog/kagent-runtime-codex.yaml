apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: kagent-runtime-codex
spec:
  version: "1"
  adapter: codex
  runtime:
    name: kagent-runtime
    version: 0.1.0+codex.0.167.0
  images: []
  default: true
  capabilities:
    nativeAgentTools:
      value: true
      evidence: kagent-apply conformance
    maxNativeAgentDepth:
      value: 1
      evidence: kagent-apply conformance
    dedicatedAgentTools:
      value: true
      evidence: kagent-apply conformance
    mcpInjection:
      value: true
      evidence: kagent-apply conformance
    streaming:
      value: true
      evidence: kagent-apply conformance
    interruption:
      value: true
      evidence: kagent-apply conformance
    inputRequired:
      value: true
      evidence: kagent-apply conformance
    approvals:
      value: true
      evidence: kagent-apply conformance
    inputModalities:
      value: [text, image]
      evidence: kagent-apply conformance
    outputModalities:
      value: [text]
      evidence: kagent-apply conformance
    resume:
      value: true
      evidence: kagent-apply conformance
    checkpoint:
      value: true
      evidence: kagent-apply conformance
    skills:
      value: true
      evidence: kagent-apply conformance
    childSkills:
      value: true
      evidence: kagent-apply conformance
    childTools:
      value: [own, fewer]
      evidence: kagent-apply conformance
    privateDedicatedTools:
      value: true
      evidence: kagent-apply conformance
    childModels:
      value: true
      evidence: kagent-apply conformance
    mcpTransports:
      value: [streamable-http, sse]
      evidence: kagent-apply conformance
    mcpCredentials:
      value: true
      evidence: kagent-apply conformance
    outputSchema:
      value: true
      evidence: kagent-apply conformance
    modelProviders:
      value:
      - OpenAI
      - Bedrock
      evidence:
        tests/runtime/test_sdk_engines.py::test_only_the_model_receives_its_key_and_options and
        tests/runtime/test_sdk_engines.py::test_cloud_provider_receives_its_settings
    modelOptions:
      value:
      - OpenAI.reasoningEffort
      - OpenAI.defaultHeaders
      - Bedrock.defaultHeaders
      evidence:
        tests/runtime/test_sdk_engines.py::test_only_the_model_receives_its_key_and_options and
        tests/runtime/test_sdk_engines.py::test_cloud_provider_receives_its_settings
    actorJwt:
      value: true
      evidence: tests/runtime/test_actor_token.py::test_request_has_the_header_that_the_gateway_fills
