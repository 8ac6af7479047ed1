apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: kagent-runtime
spec:
  version: "1"
  adapter: python
  runtime:
    name: kagent-runtime
    version: 0.1.0
  images: []
  default: true
  # compiler/adapters/python_limits.py rejects the providers and options that are known not to work.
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
      value: [text, image, pdf]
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
    compaction:
      value: true
      evidence: kagent-apply conformance
    modelProviders:
      value: [OpenAI, Anthropic, AzureOpenAI, Ollama, Gemini, Bedrock, Foundry, Mistral]
      others: unproven
      evidence: tests/runtime/test_providers.py::test_provider_receives_key_and_options
    modelOptions:
      value:
      - OpenAI.temperature
      - OpenAI.topP
      - OpenAI.frequencyPenalty
      - OpenAI.presencePenalty
      - OpenAI.maxTokens
      - OpenAI.maxCompletionTokens
      - OpenAI.seed
      - OpenAI.n
      - OpenAI.timeout
      - OpenAI.reasoningEffort
      - OpenAI.defaultHeaders
      - OpenAI.tls.disableVerify
      - Anthropic.temperature
      - Anthropic.topP
      - Anthropic.topK
      - Anthropic.maxTokens
      - Anthropic.promptCaching
      - Anthropic.cacheTTL
      - Anthropic.defaultHeaders
      - Anthropic.tls.disableVerify
      - AzureOpenAI.apiFormat
      - AzureOpenAI.temperature
      - AzureOpenAI.topP
      - AzureOpenAI.maxTokens
      - AzureOpenAI.defaultHeaders
      - AzureOpenAI.tls.disableVerify
      - Ollama.options
      - Ollama.defaultHeaders
      - Ollama.tls.disableVerify
      - Gemini.maxOutputTokens
      - Gemini.defaultHeaders
      - Gemini.tls.disableVerify
      - Bedrock.additionalModelRequestFields
      - Bedrock.promptCaching
      - Bedrock.cacheTTL
      - Bedrock.guardrail
      - Bedrock.defaultHeaders
      - Foundry.defaultHeaders
      - Foundry.tls.disableVerify
      - Mistral.temperature
      - Mistral.topP
      - Mistral.maxTokens
      - Mistral.timeout
      - Mistral.defaultHeaders
      - Mistral.tls.disableVerify
      others: unproven
      evidence: tests/runtime/test_providers.py::test_provider_receives_key_and_options
    actorJwt:
      value: true
      evidence: tests/runtime/test_actor_token.py::test_request_has_the_header_that_the_gateway_fills
