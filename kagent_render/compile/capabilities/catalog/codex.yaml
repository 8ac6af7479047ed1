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
      evidence: tests/runtimes/codex/test_agents.py::test_a_shared_agent_is_spawned_by_its_name_and_answers_its_parent
    maxNativeAgentDepth:
      value: 1
      evidence: tests/runtimes/codex/test_agents.py::test_a_shared_agent_cannot_spawn_agents_itself
    dedicatedAgentTools: {value: unproven}
    mcpInjection:
      value: true
      evidence: tests/runtimes/codex/test_tools.py::test_an_agent_is_offered_the_selected_tools_and_no_others
    streaming: {value: unproven}
    interruption: {value: unproven}
    inputRequired: {value: unproven}
    approvals: {value: unproven}
    inputModalities:
      value: [text]
      evidence: tests/runtimes/codex/test_prompts.py::test_the_model_is_sent_the_prompt_and_the_task_and_nothing_else
    outputModalities:
      value: [text]
      evidence: tests/runtimes/codex/test_prompts.py::test_the_model_is_sent_the_prompt_and_the_task_and_nothing_else
    resume: {value: unproven}
    checkpoint: {value: unproven}
    skills:
      value: false
      evidence: without a shell the model has no tool that reads a skill, so that none is listed to it
    childSkills:
      value: false
      evidence: without a shell the model has no tool that reads a skill, so that none is listed to it
    childTools:
      value: false
      evidence: a spawned agent has the MCP servers and tools of its parent whatever its own file says
    # A spawned agent can see these tools. Each call identifies its thread, so a launcher could reject it.
    privateDedicatedTools: {value: unproven}
    childModels:
      value: true
      evidence: tests/runtimes/codex/test_agents.py::test_a_shared_agent_has_its_own_model_effort_and_prompt
    mcpTransports:
      value: [streamable-http]
      evidence: tests/runtimes/codex/test_tools.py::test_an_agent_is_offered_the_selected_tools_and_no_others
    mcpCredentials:
      value: true
      evidence: tests/runtimes/codex/test_tools.py::test_headers_arrive_and_a_secret_s_value_is_in_none_of_the_files
    modelProviders:
      value: [OpenAI, Bedrock]
      evidence:
        tests/runtimes/codex/test_models.py::test_the_options_of_a_model_reach_its_request and
        tests/runtimes/codex/test_models.py::test_bedrock_is_called_at_the_origin_that_is_derived_for_it_with_its_key_and_headers
    modelOptions:
      value: [OpenAI.reasoningEffort, OpenAI.defaultHeaders, Bedrock.defaultHeaders]
      evidence:
        tests/runtimes/codex/test_models.py::test_the_options_of_a_model_reach_its_request and
        tests/runtimes/codex/test_models.py::test_bedrock_is_called_at_the_origin_that_is_derived_for_it_with_its_key_and_headers
