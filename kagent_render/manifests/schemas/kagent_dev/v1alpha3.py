"""Harness and AgentTemplate models for `kagent.dev/v1alpha3`, matching the upstream CRDs.

This is the API of kagent's 1.0 pre-releases. Unlike in `v1alpha2`, a template does not list its Harnesses,
and a Harness must name its image and Substrate settings. Do not confuse it with kagent 1.0's
`api.kagent.dev/v1alpha3`, whose models are in `api_kagent_dev/`.
"""

from collections.abc import Mapping
from typing import Annotated, Any, ClassVar, Final, Literal

from pydantic import Field

from kagent_render.common.formats.document import Document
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
    convert_agent_tool,
    convert_prompt,
    convert_prompt_sources,
    convert_source,
)
from kagent_render.manifests.schemas.kagent_dev.harness import (
    Admission,
    Environment,
    Runtime,
    Substrate,
    WorkloadWithImage,
    convert_admission,
    convert_env,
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


def convert_harness(document: Document, spec: Mapping[str, Any], model: HarnessSpec) -> hub.Harness:
    """Convert a validated Harness to its version-independent type."""
    return hub.Harness(
        ref=document.ref,
        spec=spec,
        document=document,
        variant=next(variant for variant in hub.Variant if variant in spec),
        image=model.workload.image,
        env=convert_env(model.env),
        worker_pool=model.substrate.worker_pool_ref.name,
        snapshot_location=model.substrate.snapshot_policy.location,
        admission=convert_admission(model.allowed_agent_templates),
        command=tuple(model.workload.command or ()),
        args=tuple(model.workload.args or ()),
    )


def convert_template(
    document: Document, spec: Mapping[str, Any], model: AgentTemplateSpec
) -> hub.AgentTemplate:
    """Convert a validated AgentTemplate to its version-independent type."""
    return hub.AgentTemplate(
        ref=document.ref,
        spec=spec,
        document=document,
        labels=dict(document.value["metadata"].get("labels") or {}),
        description=model.description or "",
        model_config=model.model_ref.name,
        system_prompt=convert_prompt(model.system_prompt, model.system_prompt_from),
        prompt_sources=convert_prompt_sources(model.prompt_template),
        tools=tuple(_convert_tool(tool) for tool in model.tools or ()),
        skills=tuple(hub.Skill(skill.name, convert_source(skill.source)) for skill in model.skills or ()),
        plugins=tuple(
            hub.PluginBundle(convert_source(plugin.source), tuple(plugin.skills or ()))
            for plugin in model.plugins or ()
        ),
        harnesses=None,
    )


def _convert_tool(tool: ToolBinding) -> hub.ToolBinding:
    if tool.agent is not None:
        return convert_agent_tool(tool.agent)
    assert tool.mcp is not None  # guaranteed by ToolBinding.rules
    return hub.McpBinding(tool.mcp.server.kind, tool.mcp.server.name, tuple(tool.mcp.tools or ()))
