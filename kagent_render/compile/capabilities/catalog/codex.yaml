apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: codex-0.171.0
spec:
  version: "1"
  adapter: codex
  runtime:
    name: Codex
    version: 0.171.0
  images: []
  default: true
  capabilities:
    nativeAgentTools:
      value: true
      evidence: tests/runtimes/codex/test_agents.py::test_parent_spawns_shared_agent_and_receives_reply
    maxNativeAgentDepth:
      value: 1
      evidence: tests/runtimes/codex/test_agents.py::test_shared_agent_cannot_spawn_agents
    dedicatedAgentTools: {value: unproven}
    mcpInjection:
      value: true
      evidence: tests/runtimes/codex/test_tools.py::test_agent_has_only_selected_tools
    streaming: {value: unproven}
    interruption: {value: unproven}
    inputRequired: {value: unproven}
    approvals: {value: unproven}
    inputModalities:
      value: [text]
      evidence: tests/runtimes/codex/test_prompts.py::test_model_receives_only_prompt_and_task
    outputModalities:
      value: [text]
      evidence: tests/runtimes/codex/test_prompts.py::test_model_receives_only_prompt_and_task
    resume: {value: unproven}
    checkpoint: {value: unproven}
    skills:
      value: false
      evidence: Codex reads skills through the shell tool, which is disabled
    childSkills:
      value: false
      evidence: Codex reads skills through the shell tool, which is disabled
    childTools:
      value: false
      evidence: a spawned agent always inherits its parent's MCP servers and tools
    # A spawned agent can see these tools. Each call identifies its thread, so a launcher could reject it.
    privateDedicatedTools: {value: unproven}
    childModels:
      value: true
      evidence: tests/runtimes/codex/test_agents.py::test_shared_agent_has_its_own_model_effort_and_prompt
    mcpTransports:
      value: [streamable-http]
      evidence: tests/runtimes/codex/test_tools.py::test_agent_has_only_selected_tools
    mcpCredentials:
      value: true
      evidence: tests/runtimes/codex/test_tools.py::test_secret_headers_are_sent_but_not_written_to_files
    modelProviders:
      value: [OpenAI, Bedrock]
      evidence:
        tests/runtimes/codex/test_models.py::test_request_includes_model_options and
        tests/runtimes/codex/test_models.py::test_bedrock_request_has_expected_origin_key_and_headers
    modelOptions:
      value: [OpenAI.reasoningEffort, OpenAI.defaultHeaders, Bedrock.defaultHeaders]
      evidence:
        tests/runtimes/codex/test_models.py::test_request_includes_model_options and
        tests/runtimes/codex/test_models.py::test_bedrock_request_has_expected_origin_key_and_headers
