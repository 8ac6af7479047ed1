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
  # compile/adapters/python_limits.py rejects the providers and options that are known not to work.
  capabilities:
    nativeAgentTools:
      value: true
      evidence: tests/apply/runtime/test_tools.py::test_shared_agent_has_its_own_prompt_model_and_tools
    maxNativeAgentDepth:
      value: 1
      evidence: tests/apply/runtime/test_tools.py::test_shared_agent_has_its_own_prompt_model_and_tools
    dedicatedAgentTools:
      value: true
      evidence: tests/apply/runtime/test_tools.py::test_dedicated_call_sends_token_and_call_id
    mcpInjection:
      value: true
      evidence: tests/apply/runtime/test_tools.py::test_only_selected_tools_are_available
    streaming:
      value: true
      evidence: tests/apply/runtime/test_turns.py::test_text_streams_and_task_outlives_its_stream
    interruption:
      value: true
      evidence: tests/apply/runtime/test_turns.py::test_cancel_stops_the_turn
    inputRequired:
      value: false
      evidence: not implemented
    approvals:
      value: false
      evidence: not implemented
    inputModalities:
      value: [text]
      evidence: tests/apply/runtime/test_turns.py::test_text_streams_and_task_outlives_its_stream
    outputModalities:
      value: [text]
      evidence: tests/apply/runtime/test_turns.py::test_text_streams_and_task_outlives_its_stream
    resume:
      value: true
      evidence: tests/apply/runtime/test_turns.py::test_copy_of_data_directory_continues_the_conversation
    checkpoint: {value: unproven}
    skills:
      value: true
      evidence: tests/apply/runtime/test_tools.py::test_main_and_shared_agents_read_skills
    childSkills:
      value: true
      evidence: tests/apply/runtime/test_tools.py::test_main_and_shared_agents_read_skills
    childTools:
      value: [own, fewer]
      evidence: tests/apply/runtime/test_tools.py::test_shared_agent_has_its_own_prompt_model_and_tools
    privateDedicatedTools:
      value: true
      evidence: tests/apply/runtime/test_tools.py::test_shared_agent_has_its_own_prompt_model_and_tools
    childModels:
      value: true
      evidence: tests/apply/runtime/test_tools.py::test_shared_agent_has_its_own_prompt_model_and_tools
    mcpTransports:
      value: [streamable-http, sse]
      evidence: tests/apply/runtime/test_tools.py::test_secret_headers_reach_servers_on_both_transports
    mcpCredentials:
      value: true
      evidence: tests/apply/runtime/test_tools.py::test_secret_headers_reach_servers_on_both_transports
    modelProviders:
      value: [OpenAI, Anthropic, AzureOpenAI, Ollama, Gemini, Bedrock, Foundry]
      others: unproven
      evidence: tests/apply/runtime/test_providers.py::test_provider_receives_key_and_options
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
      - Anthropic.defaultHeaders
      - Anthropic.tls.disableVerify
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
      others: unproven
      evidence: tests/apply/runtime/test_providers.py::test_provider_receives_key_and_options
