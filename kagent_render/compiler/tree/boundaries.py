"""Split an agent and its sub-agents into sandboxes, and validate the bindings in each one.

The code calls a sandbox a "boundary". It runs the root agent or a Dedicated agent, together with that agent's
Shared sub-agents.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.tree.tree import AgentNode, AgentTree, agent_bindings
from kagent_render.manifests.hub import AgentTemplate, Isolation

_MAX_NAME_LENGTH: Final = 64
_RESERVED_NAME: Final = "user"
"""A name that sub-agents cannot have, because runtimes use it for the caller in a conversation."""


Boundary = tuple[AgentNode, ...]
"""The agents that share one sandbox: the root agent or a Dedicated agent, then its Shared sub-agents."""


def split_boundaries(tree: AgentTree) -> tuple[Boundary, ...]:
    """Divide an agent and its sub-agents into sandboxes, starting with the root agent's."""
    return tuple(tuple(_walk_boundary(node)) for node in tree.nodes if node.isolation is Isolation.DEDICATED)


def check_shared_depth(tree: AgentTree) -> Iterator[Diagnostic]:
    """Report a Shared sub-agent that has Shared sub-agents of its own, which is not supported."""
    shared: dict[str, AgentNode] = {}
    for node in tree.nodes:
        if node.isolation is Isolation.SHARED:
            shared.setdefault(node.template.key, node)
    for node in shared.values():
        for tool, binding in agent_bindings(node.template):
            if binding.isolation is Isolation.SHARED:
                yield _shared_depth_error(node, tool, binding.name)


def _walk_boundary(node: AgentNode) -> Iterator[AgentNode]:
    """Yield `node` and the sub-agents that run in its sandbox, in tree order."""
    yield node
    for child in node.children:
        if child.isolation is Isolation.SHARED:
            yield from _walk_boundary(child)


def _shared_depth_error(node: AgentNode, tool: int, name: str) -> Diagnostic:
    hint = f"set `isolation: Dedicated` on binding `{name}` or on binding `{node.path}`"
    if node.template.is_v1:
        hint = f"move the sub-agent `{name}` to the root agent's template"
    return node.template.document.diagnostic(
        Reason.SHARED_DEPTH_EXCEEDED,
        ("spec", "tools", tool, "agent"),
        f"Shared binding `{name}` of {node.template.title} "
        f"cannot be nested inside Shared binding `{node.path}`",
        hint=hint,
    )


_NAME_PATTERN: Final = re.compile(rf"[A-Za-z][A-Za-z0-9_-]{{0,{_MAX_NAME_LENGTH - 1}}}")


def fold_name(name: str) -> str:
    """Normalize a binding name for comparison: lowercase it and replace `-` with `_`."""
    return name.lower().replace("-", "_")


def check_binding_names(boundary: Boundary) -> Iterator[Diagnostic]:
    """Report sub-agent names that are invalid, or that one template uses twice.

    A parent sees each of its sub-agents as a tool of the same name. Different parents may use the same name,
    even in one sandbox, because a binding is identified by its path, such as `writer/reviewer`.
    """
    for template in {node.template.key: node.template for node in boundary}.values():
        names: dict[str, str] = {}
        for tool, binding in agent_bindings(template):
            if problem := _find_name_problem(binding.name):
                yield _invalid_name_error(template, tool, *problem)
            if other := names.get(fold_name(binding.name)):
                yield _duplicate_name_error(template, tool, binding.name, other)
            names.setdefault(fold_name(binding.name), binding.name)


def _find_name_problem(name: str) -> tuple[str, str] | None:
    """Return an error message and a hint if a sub-agent's binding name is invalid."""
    if len(name) > _MAX_NAME_LENGTH:
        return (
            f"the binding name is too long ({len(name)} characters)",
            f"use at most {_MAX_NAME_LENGTH} characters",
        )
    if not _NAME_PATTERN.fullmatch(name):
        return (
            f"binding name `{name}` does not match `{_NAME_PATTERN.pattern}`",
            "use ASCII letters, digits, `_` and `-`, beginning with a letter",
        )
    if fold_name(name) == _RESERVED_NAME:
        return f"binding name `{name}` is reserved", "rename the binding"
    return None


def _invalid_name_error(template: AgentTemplate, tool: int, message: str, hint: str) -> Diagnostic:
    field = ("spec", "tools", tool, "agent", "name")
    return template.document.diagnostic(Reason.NAME_INVALID, field, message, hint=hint)


def _duplicate_name_error(template: AgentTemplate, tool: int, name: str, other: str) -> Diagnostic:
    return template.document.diagnostic(
        Reason.DUPLICATE_BINDING_NAME,
        ("spec", "tools", tool, "agent", "name"),
        f"binding `{name}` conflicts with `{other}` in the same template "
        "(their names are the same if case is ignored and `-` is read as `_`)",
        hint=f"rename binding `{name}` of {template.title}",
    )
