apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: kagent-runtime-codex
spec:
  version: '1'
  adapter: codex
  runtime:
    name: kagent-runtime
    version: 0.1.0+codex.0.167.0
  images: []
  default: true
  capabilities:
    nativeAgentTools:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    maxNativeAgentDepth:
      value: 1
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    dedicatedAgentTools:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    mcpInjection:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    streaming:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_text_streams_and_cancel_keeps_the_partial_reply
    interruption:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_text_streams_and_cancel_keeps_the_partial_reply
    inputRequired:
      value: false
      evidence: not implemented
    approvals:
      value: false
      evidence: not implemented
    inputModalities:
      value:
      - text
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    outputModalities:
      value:
      - text
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    resume:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_old_copy_of_data_directory_is_an_independent_conversation
    checkpoint:
      value: unproven
    skills:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    childSkills:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    childTools:
      value:
      - own
      - fewer
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    privateDedicatedTools:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    childModels:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    mcpTransports:
      value:
      - streamable-http
      - sse
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    mcpCredentials:
      value: true
      evidence: tests/apply/runtime/test_sdk_engines.py::test_each_agent_has_its_own_prompt_model_and_tools
    modelProviders:
      value:
      - OpenAI
      - Bedrock
      evidence: tests/apply/runtime/test_sdk_engines.py::test_only_the_model_receives_its_key_and_options
        and tests/apply/runtime/test_sdk_engines.py::test_cloud_provider_receives_its_settings
    modelOptions:
      value:
      - OpenAI.reasoningEffort
      - OpenAI.defaultHeaders
      - Bedrock.defaultHeaders
      evidence: tests/apply/runtime/test_sdk_engines.py::test_only_the_model_receives_its_key_and_options
        and tests/apply/runtime/test_sdk_engines.py::test_cloud_provider_receives_its_settings
