apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: python-reference
spec:
  version: "2"
  adapter: python
  runtime:
    name: python reference runtime
    version: 0.1.0
  images: []
  default: true
  # The evidence comes from google-adk 1.39.1, configured by tests/runtimes/adk/loader.py.
  capabilities:
    nativeAgentTools:
      value: true
      evidence: tests/runtimes/adk/test_reference_loader.py::test_the_answer_of_each_child_reaches_the_root
    maxNativeAgentDepth:
      value: 1
      evidence: tests/runtimes/adk/test_reference_loader.py::test_the_answer_of_each_child_reaches_the_root
    dedicatedAgentTools: {value: unproven}
    mcpInjection:
      value: true
      evidence: tests/runtimes/adk/test_reference_loader.py::test_a_tool_that_is_not_selected_is_neither_offered_nor_called
    streaming: {value: unproven}
    interruption: {value: unproven}
    inputRequired: {value: unproven}
    approvals: {value: unproven}
    inputModalities:
      value: [text]
      evidence: tests/runtimes/adk/test_reference_loader.py::test_the_answer_of_each_child_reaches_the_root
    outputModalities:
      value: [text]
      evidence: tests/runtimes/adk/test_reference_loader.py::test_the_answer_of_each_child_reaches_the_root
    resume: {value: unproven}
    checkpoint: {value: unproven}
    skills: {value: unproven}
    childSkills: {value: unproven}
    childTools:
      value: [own, fewer]
      evidence: tests/runtimes/adk/test_reference_loader.py::test_a_shared_child_runs_for_each_binding_with_its_own_instruction_model_and_tools
    privateDedicatedTools:
      value: true
      evidence: tests/runtimes/adk/test_reference_loader.py::test_a_shared_child_runs_for_each_binding_with_its_own_instruction_model_and_tools
    childModels:
      value: true
      evidence: tests/runtimes/adk/test_reference_loader.py::test_a_shared_child_runs_for_each_binding_with_its_own_instruction_model_and_tools
    mcpTransports:
      value: [streamable-http, sse]
      evidence: tests/runtimes/adk/test_reference_loader.py::test_each_selected_tool_is_called_over_its_transport
    mcpCredentials:
      value: true
      evidence: tests/runtimes/adk/test_reference_loader.py::test_every_request_to_a_server_has_its_headers_with_the_secret_expanded
    modelProviders:
      value: [OpenAI]
      others: unproven
      evidence: tests/runtimes/adk/test_reference_loader.py::test_every_request_to_a_model_has_its_options_its_headers_and_its_key
    modelOptions:
      value:
      - OpenAI.temperature
      - OpenAI.topP
      - OpenAI.frequencyPenalty
      - OpenAI.presencePenalty
      - OpenAI.maxTokens
      - OpenAI.seed
      - OpenAI.n
      - OpenAI.reasoningEffort
      - OpenAI.defaultHeaders
      others: unproven
      evidence: tests/runtimes/adk/test_reference_loader.py::test_every_request_to_a_model_has_its_options_its_headers_and_its_key
