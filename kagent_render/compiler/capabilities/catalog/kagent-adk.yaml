apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: kagent-adk-0.10.4
spec:
  version: "1"
  adapter: python
  runtime:
    name: kagent-adk
    version: 0.10.4
  images: []
  # A2A before 1.0 requires a `url` in the agent card, so the image must add one.
  capabilities:
    nativeAgentTools:
      value: false
      evidence: the runtime silently ignores `sub_agents`
    maxNativeAgentDepth:
      value: false
      evidence: the runtime silently ignores `sub_agents`
    dedicatedAgentTools:
      value: false
      evidence: the runtime has no endpoint for Dedicated sub-agents
    mcpInjection:
      value: true
      evidence: tests/upstream_runtime/adk/test_kagent_adk.py::test_offers_selected_tools_and_one_built_in_tool
    streaming:
      value: true
      evidence: tests/upstream_runtime/adk/test_kagent_adk.py::test_streams_reply
    interruption: {value: unproven}
    inputRequired: {value: unproven}
    approvals: {value: unproven}
    inputModalities:
      value: [text]
      evidence: tests/upstream_runtime/adk/test_kagent_adk.py::test_calls_selected_tools_and_replies
    outputModalities:
      value: [text]
      evidence: tests/upstream_runtime/adk/test_kagent_adk.py::test_calls_selected_tools_and_replies
    resume: {value: unproven}
    checkpoint: {value: unproven}
    skills:
      value: false
      evidence: the runtime silently ignores `agent_plugins`
    childSkills:
      value: false
      evidence: the runtime does not support Shared sub-agents
    childTools:
      value: false
      evidence: the runtime does not support Shared sub-agents
    privateDedicatedTools:
      value: false
      evidence: the runtime does not support Shared sub-agents
    childModels:
      value: false
      evidence: the runtime does not support Shared sub-agents
    mcpTransports:
      value: [streamable-http, sse]
      evidence: tests/upstream_runtime/adk/test_kagent_adk.py::test_calls_selected_tools_and_replies
    mcpCredentials:
      value: false
      evidence: the runtime sends Secret placeholders without expanding them
    modelProviders:
      value: [OpenAI, Anthropic, AzureOpenAI, Ollama, Gemini, GeminiVertexAI, AnthropicVertexAI, Bedrock, SAPAICore]
      evidence: tests/upstream_runtime/adk/test_kagent_adk_reading.py::test_uses_provider_settings_except_known_gaps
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
      - OpenAI.apiKeyPassthrough
      - OpenAI.tls.disableVerify
      - Ollama.options
      - Gemini.maxOutputTokens
      - GeminiVertexAI.maxOutputTokens
      - Bedrock.additionalModelRequestFields
      - Bedrock.promptCaching
      - Bedrock.cacheTTL
      - Bedrock.readTimeout
      - Bedrock.connectTimeout
      evidence: tests/upstream_runtime/adk/test_kagent_adk_reading.py::test_uses_provider_settings_except_known_gaps
