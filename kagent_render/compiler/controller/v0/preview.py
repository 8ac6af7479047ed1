"""Turn kagent 0.x agents into AgentTemplates, so that `kagent-apply run` can start them on this machine."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, ObjectRef, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.compiler.controller.stand_ins import create_unknown_server
from kagent_render.compiler.controller.v0.agents import decode_as
from kagent_render.compiler.controller.v0.model import CallNode, Use, V0Agent
from kagent_render.compiler.model.origins import SERVICE_SUFFIX
from kagent_render.manifests import v0
from kagent_render.manifests.external import CHART_MODEL, STAND_IN_PATH
from kagent_render.manifests.hub import (
    KAGENT_V1,
    AgentBinding,
    AgentTemplate,
    Harness,
    Isolation,
    LabelSelector,
    McpBinding,
    McpServer,
    ModelConfig,
    Variant,
)
from kagent_render.manifests.index import ObjectIndex
from kagent_render.manifests.objects import get_list

_HARNESS: Final = "local"


def add_templates(index: ObjectIndex, agents: Sequence[V0Agent]) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Add an AgentTemplate for each kagent 0.x agent of type Declarative. Sub-agents become Dedicated.

    Return the updated objects, and a warning for each feature that is unavailable in a local run.
    """
    runnable = _index_runnable(agents)
    needs_approval = {
        (agent.pair.namespace, agent.pair.template) for agent in agents if _needs_approval(agent)
    }
    builder = _Builder(index)
    builder.diagnostics += (error for agent in agents for error in agent.diagnostics if error.is_error)
    for (namespace, _), member in runnable.items():
        assert member.document is not None
        ref = ObjectRef(v0.OLD_VERSION, "Harness", namespace, _HARNESS)
        builder.harnesses[namespace, _HARNESS] = Harness(
            ref, {}, member.document, Variant.PYTHON, None, (), "local", "s3://local/", LabelSelector()
        )
        tools: list[McpBinding | AgentBinding] = []
        for use in member.uses:
            if not use.tool:
                continue
            if use.is_server:
                tools += builder.bind_server(use)
            elif (namespace, use.name) in needs_approval:
                builder.warn(
                    use.referrer, use.field, f"the sub-agent `{use.name}`, because its tools need approval"
                )
            elif child := runnable.get((namespace, use.name)):
                tools.append(
                    AgentBinding(use.name, child.description or use.name, use.name, Isolation.DEDICATED)
                )
            else:
                builder.warn(use.referrer, use.field, f"{use.kind} `{use.name}`")
        builder.add_template(member.document, member, tools)
    tables = {
        table: getattr(builder, table) for table in ("harnesses", "templates", "model_configs", "mcp_servers")
    }
    return replace(index, **tables), builder.diagnostics


def _index_runnable(agents: Sequence[V0Agent]) -> dict[tuple[str, str], CallNode]:
    """Return the agents that need no image of their own, by namespace and name. The first of a name wins."""
    runnable = {}
    for agent in reversed(agents):
        if agent.compiled and agent.members[0].get(*v0.DECLARATIVE) and not agent.members[0].image:
            runnable[agent.pair.namespace, agent.pair.template] = agent.members[0]
    return runnable


def _needs_approval(agent: V0Agent) -> bool:
    for member in agent.members:
        if any(get_list(use.tool, "mcpServer", "requireApproval") for use in member.uses):
            return True
    return False


class _Builder:
    """Collects the objects for a local run. Each agent gets its own copy of its model and servers."""

    def __init__(self, index: ObjectIndex) -> None:
        self.harnesses, self.templates = dict(index.harnesses), dict(index.templates)
        self.model_configs, self.mcp_servers = dict(index.model_configs), dict(index.mcp_servers)
        self.diagnostics: list[Diagnostic] = []

    def warn(self, agent: Document, field: FieldPath, what: str) -> None:
        """Warn that a feature of the agent works in the cluster but is left out of a local run."""
        message, hint = (
            f"this local run leaves out {what}",
            "to try what is left out, deploy the agent to a cluster with kagent",
        )
        self.diagnostics.append(
            agent.diagnostic(
                Reason.CAPABILITY_UNSUPPORTED, field, message, hint=hint, severity=Severity.WARNING
            )
        )

    def bind_server(self, use: Use) -> Iterator[McpBinding]:
        """Add a `tools` entry's MCP server and yield its tool lists, split by whether they need approval."""
        spec = None
        for found in use.definitions[:1]:
            host = f"{found.ref.name}.{found.ref.namespace}{SERVICE_SUFFIX}"
            is_remote = found.ref.kind == "RemoteMCPServer"
            spec = as_mapping(found.value.get("spec")) if is_remote else v0.service_server_spec(found, host)
        headers = get_list(use.tool, "headersFrom")
        name = use.name.rpartition("/")[2] + (f"-{use.referrer.ref.name}" if headers else "")
        spec = spec and {**spec, "headersFrom": v0.merge_headers(spec, use.tool)}
        server = spec and _decode(use, "RemoteMCPServer", name, spec)
        if not isinstance(server, McpServer):
            # kagent's chart may provide the server. It has no URL here, but `--mcp` can supply one.
            metadata = {"namespace": use.referrer.ref.namespace, "name": name}
            value = {"apiVersion": KAGENT_V1, "kind": "RemoteMCPServer", "metadata": metadata}
            server = create_unknown_server(Document(STAND_IN_PATH, value, use.referrer.locator))
        self.mcp_servers["RemoteMCPServer", server.namespace, name] = replace(
            server, copy_of=(use.name.rpartition("/")[0] or server.namespace, use.name.rpartition("/")[2])
        )
        selected, guarded = (get_list(use.tool, "mcpServer", key) for key in ("toolNames", "requireApproval"))
        if (free := tuple(tool for tool in selected if tool not in guarded)) or not selected:
            yield McpBinding("RemoteMCPServer", name, free)
        if approved := tuple(tool for tool in guarded if tool in selected or not selected):
            yield McpBinding("RemoteMCPServer", name, approved, require_approval=True)

    def add_template(self, agent: Document, member: CallNode, tools: list[McpBinding | AgentBinding]) -> None:
        """Add an agent's template and model."""
        use = next(use for use in member.uses if use.kind == "ModelConfig" and len(use.field) <= 3)
        spec = use.definitions[0].value.get("spec") if use.definitions else CHART_MODEL
        namespace, name = agent.ref.namespace or "", use.name.rpartition("/")[2]
        if isinstance(model := _decode(use, "ModelConfig", name, spec), ModelConfig):
            self.model_configs[namespace, name] = model
        if not use.definitions:
            self.warn(
                agent, use.field, f"ModelConfig `{name}`, and assumes OpenAI's `{CHART_MODEL['model']}`"
            )
        for field in (
            ("spec", "skills"),
            (*v0.DECLARATIVE, "memory"),
            (*v0.DECLARATIVE, "deployment", "env"),
        ):
            if member.get(*field):
                self.warn(agent, field, f"`{field[-1]}`")
        ref = replace(agent.ref, kind="AgentTemplate")
        self.templates[namespace, member.name] = AgentTemplate(
            ref,
            {"modelConfig": {"name": name}},
            agent,
            labels={},
            description=member.description,
            model_config=name,
            system_prompt=member.prompt,
            prompt_sources=None,
            tools=tuple(tools),
            skills=(),
            plugins=(),
            harnesses=(_HARNESS,),
        )


def _decode(use: Use, kind: str, name: str, spec: Any) -> object:
    """Decode a copy of a model or server in the agent's namespace. Return None if it is invalid."""
    return decode_as((*use.definitions, use.referrer)[0], kind, use.referrer.ref.namespace, name, spec)
