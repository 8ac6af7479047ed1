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
      evidence: its AgentConfig has no `sub_agents`, and drops them in silence
    maxNativeAgentDepth:
      value: false
      evidence: its AgentConfig has no `sub_agents`, and drops them in silence
    dedicatedAgentTools:
      value: false
      evidence: it serves no endpoint for Dedicated agents
    mcpInjection:
      value: true
      evidence: tests/runtimes/adk/test_kagent_adk.py::test_no_tool_but_the_selected_ones_is_offered_and_one_of_its_own
    streaming:
      value: true
      evidence: tests/runtimes/adk/test_kagent_adk.py::test_a_turn_is_streamed_as_it_comes
    interruption: {value: unproven}
    inputRequired: {value: unproven}
    approvals: {value: unproven}
    inputModalities:
      value: [text]
      evidence: tests/runtimes/adk/test_kagent_adk.py::test_the_selected_tools_are_called_and_the_answer_comes_back
    outputModalities:
      value: [text]
      evidence: tests/runtimes/adk/test_kagent_adk.py::test_the_selected_tools_are_called_and_the_answer_comes_back
    resume: {value: unproven}
    checkpoint: {value: unproven}
    skills:
      value: false
      evidence: its AgentConfig has no `agent_plugins`, and drops them in silence
    childSkills:
      value: false
      evidence: it has no Shared agents
    childTools:
      value: false
      evidence: it has no Shared agents
    privateDedicatedTools:
      value: false
      evidence: it has no Shared agents
    childModels:
      value: false
      evidence: it has no Shared agents
    mcpTransports:
      value: [streamable-http, sse]
      evidence: tests/runtimes/adk/test_kagent_adk.py::test_the_selected_tools_are_called_and_the_answer_comes_back
    mcpCredentials:
      value: false
      evidence: it sends the placeholder of a Secret's value as the header
    modelProviders:
      value: [OpenAI, Anthropic, AzureOpenAI, Ollama, Gemini, GeminiVertexAI, AnthropicVertexAI, Bedrock, SAPAICore]
      evidence: tests/runtimes/adk/test_kagent_adk_reading.py::test_the_settings_of_a_provider_are_read_and_used_but_these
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
      evidence: tests/runtimes/adk/test_kagent_adk_reading.py::test_the_settings_of_a_provider_are_read_and_used_but_these
