apiVersion: render.kagent.dev/v1alpha1
kind: CapabilityRecord
metadata:
  name: claude-code-2.1.332
spec:
  version: "1"
  adapter: claude
  runtime:
    name: Claude Code
    version: 2.1.332
  images: []
  default: true
  capabilities:
    nativeAgentTools:
      value: true
      evidence: tests/runtimes/claude/test_agents.py::test_root_receives_shared_agent_reply
    maxNativeAgentDepth:
      value: 1
      evidence: tests/runtimes/claude/test_agents.py::test_shared_agent_cannot_call_other_agents
    dedicatedAgentTools: {value: unproven}
    mcpInjection:
      value: true
      evidence: tests/runtimes/claude/test_tools.py::test_each_agent_has_only_selected_tools
    streaming: {value: unproven}
    interruption: {value: unproven}
    inputRequired: {value: unproven}
    approvals: {value: unproven}
    inputModalities:
      value: [text]
      evidence: tests/runtimes/claude/test_agents.py::test_root_receives_shared_agent_reply
    outputModalities:
      value: [text]
      evidence: tests/runtimes/claude/test_agents.py::test_root_receives_shared_agent_reply
    resume: {value: unproven}
    checkpoint: {value: unproven}
    skills:
      value: true
      evidence: tests/runtimes/claude/test_skills.py::test_root_has_only_its_own_skills
    childSkills:
      value: true
      evidence: tests/runtimes/claude/test_skills.py::test_shared_agent_has_only_its_own_skills
    childTools:
      value: [own, fewer]
      evidence: tests/runtimes/claude/test_tools.py::test_each_agent_has_only_selected_tools
    privateDedicatedTools:
      value: true
      evidence: tests/runtimes/claude/test_tools.py::test_shared_agent_cannot_call_dedicated_agent_of_parent
    childModels:
      value: true
      evidence: tests/runtimes/claude/test_agents.py::test_each_agent_has_its_own_prompt_and_model
    mcpTransports:
      value: [streamable-http, sse]
      evidence: tests/runtimes/claude/test_servers.py::test_calls_tool_over_each_transport
    mcpCredentials:
      value: true
      evidence: tests/runtimes/claude/test_servers.py::test_calls_tool_over_each_transport
    modelProviders:
      value: [Anthropic, AnthropicVertexAI, Bedrock]
      evidence:
        tests/runtimes/claude/test_model.py::test_every_request_includes_model_options and
        tests/runtimes/claude/test_model.py::test_cloud_provider_receives_its_settings
    modelOptions:
      value:
        - Anthropic.maxTokens
        - Anthropic.defaultHeaders
        - AnthropicVertexAI.maxTokens
        - AnthropicVertexAI.defaultHeaders
        - Bedrock.defaultHeaders
      evidence:
        tests/runtimes/claude/test_model.py::test_every_request_includes_model_options and
        tests/runtimes/claude/test_model.py::test_cloud_provider_receives_its_settings
