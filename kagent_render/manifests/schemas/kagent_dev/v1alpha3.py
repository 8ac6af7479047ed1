"""Harness and AgentTemplate models for `kagent.dev/v1alpha3`, matching the upstream CRDs.

This is the API of kagent's 1.0 pre-releases. Unlike in `v1alpha2`, a template does not list its Harnesses,
and a Harness must name its image and Substrate settings. Do not confuse it with kagent 1.0's
`api.kagent.dev/v1alpha3`, whose models are in `api_kagent_dev/`.
"""

from typing import Annotated, ClassVar, Final, Literal

from pydantic import Field

from kagent_render.manifests import hub
from kagent_render.manifests.schemas.base import (
    BaseReference,
    ConfigMapKey,
    CrossFieldRule,
    ListMap,
    LocalReference,
    Name,
    StrictModel,
    exactly_one,
)
from kagent_render.manifests.schemas.kagent_dev.agenttemplate import (
    ONE_PROMPT,
    AgentTool,
    ArtifactSourceWithEndpoint,
    PromptTemplate,
    SkillNames,
    ToolNames,
)
from kagent_render.manifests.schemas.kagent_dev.harness import (
    Admission,
    Environment,
    Runtime,
    Substrate,
    WorkloadWithImage,
)

_USE_V1: Final = f"set `apiVersion: {hub.KAGENT_V1}`, and create an Agent for each Harness and template"


class HarnessSpec(StrictModel):
    """A runtime for agents, with its image and infrastructure settings."""

    kagent: Runtime | None = None
    """Runs agents in kagent's own runtime."""
    codex: Runtime | None = None
    """Runs agents in Codex."""
    claude: Runtime | None = None
    """Runs agents in Claude Code."""
    workload: WorkloadWithImage
    """Container settings of the runtime."""
    env: Environment | None = None
    """Environment variables of the runtime's container."""
    substrate: Substrate
    """Worker pool and snapshot settings."""
    allowed_agent_templates: Admission | None = None
    """AgentTemplates that may run on this Harness. If omitted, none may."""

    rules = (exactly_one("kagent", "codex", "claude"),)
    moved_fields: ClassVar = {"byo": _USE_V1, "python": "rename it to `kagent`"}


class McpServerReference(BaseReference):
    """A RemoteMCPServer in the same namespace."""

    kind: Literal["RemoteMCPServer"]
    """The server's kind."""
    name: Name
    """The server's name."""


class McpTool(StrictModel):
    """Selected tools of one MCP server."""

    server: McpServerReference
    """MCP server that provides the tools."""
    tools: ToolNames | None = None
    """Names of the tools that the agent may use. If omitted, it may use all of them."""

    moved_fields: ClassVar = {"requireApproval": _USE_V1}


class ToolBinding(StrictModel):
    """One tool source: an MCP server or another AgentTemplate."""

    mcp: McpTool | None = None
    """Tools of an MCP server. Cannot be combined with `agent`."""
    agent: AgentTool | None = None
    """A sub-agent. Cannot be combined with `mcp`."""

    rules = (exactly_one("mcp", "agent"),)
    moved_fields: ClassVar = {"subAgent": "rename it to `agent`"}


class Skill(StrictModel):
    """One standalone Agent Skill."""

    name: Name
    """The skill's name."""
    source: ArtifactSourceWithEndpoint
    """Artifact that contains the skill."""


class PluginBundle(StrictModel):
    """Skills selected from an Agent Plugins package."""

    source: ArtifactSourceWithEndpoint
    """Artifact that contains the package."""
    skills: SkillNames | None = None
    """Names of the skills to enable. None are enabled by default."""


class TemplateContent(StrictModel):
    """The AgentTemplate fields that are the same in kagent 1.0."""

    description: str | None = None
    """Description shown on the agent card."""
    system_prompt: str | None = None
    """Inline system prompt. Cannot be combined with `systemPromptFrom`."""
    system_prompt_from: ConfigMapKey | None = None
    """ConfigMap key that contains the system prompt. Cannot be combined with `systemPrompt`."""
    prompt_template: PromptTemplate | None = None
    """If set, the system prompt is rendered as a Go template."""
    skills: Annotated[list[Skill], Field(max_length=50), ListMap("name")] | None = None
    """Standalone Agent Skills."""
    plugins: Annotated[list[PluginBundle], Field(max_length=20)] | None = None
    """Skills from Agent Plugins packages."""

    rules: ClassVar[tuple[CrossFieldRule, ...]] = (ONE_PROMPT,)


class AgentTemplateSpec(TemplateContent):
    """An agent's model, prompt and tools."""

    model_ref: Annotated[LocalReference, Field(alias="modelConfig")]
    """ModelConfig that the agent uses."""
    tools: Annotated[list[ToolBinding], Field(max_length=50)] | None = None
    """MCP tools and sub-agents that the agent can call."""

    moved_fields = dict.fromkeys(("outputSchema", "outputSchemaFrom"), _USE_V1)
