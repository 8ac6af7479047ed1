"""Runtime boundaries: which nodes of a tree run in one runtime.

Names of agent bindings, which become names of tools and sub-agents in every runtime.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.api.hub import Isolation
from kagent_render.diagnostics.reasons import Reason
from kagent_render.graph.tree import agent_bindings

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kagent_render.api.hub import AgentBinding, AgentTemplate
    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.graph.tree import AgentNode, AgentTree


_MAX_NAME_LENGTH: Final = 64
_RESERVED_NAME: Final = "user"
"""The name that conversations give to the caller."""


@dataclass(frozen=True, slots=True)
class Boundary:
    """One runtime: its head, which is the root or a Dedicated node, with the head's Shared children.

    `shared` and `dedicated`, the nodes that head of a boundary of their own are bound in this one, are in
    tree order.
    """

    head: AgentNode
    shared: tuple[AgentNode, ...]
    dedicated: tuple[AgentNode, ...]

    @property
    def path(self) -> str:
        """The binding path of the head; empty for the root's boundary."""
        return self.head.path

    @property
    def nodes(self) -> tuple[AgentNode, ...]:
        """Every node that runs here, the head first."""
        return (self.head, *self.shared)


def split_boundaries(tree: AgentTree) -> tuple[Boundary, ...]:
    """The boundaries of a tree in tree order, the root's first; every node is in exactly one."""
    return tuple(_build_boundary(node) for node in tree.nodes if node.isolation is Isolation.DEDICATED)


def check_shared_depth(tree: AgentTree) -> Iterator[Diagnostic]:
    """Shared bindings of a template that was itself reached through Shared (one level, DESIGN 6)."""
    shared: dict[str, AgentNode] = {}
    for node in tree.nodes:
        if node.isolation is Isolation.SHARED:
            shared.setdefault(node.template.name, node)
    for node in shared.values():
        for tool, binding in agent_bindings(node.template):
            if binding.isolation is Isolation.SHARED:
                yield _shared_depth_error(node, tool, binding.name)


def _build_boundary(head: AgentNode) -> Boundary:
    inside = list(_walk_boundary(head))
    return Boundary(
        head,
        tuple(node for node in inside if node.isolation is Isolation.SHARED),
        tuple(node for node in inside if node.isolation is Isolation.DEDICATED),
    )


def _walk_boundary(node: AgentNode) -> Iterator[AgentNode]:
    """The nodes bound below `node` up to and with those that start another boundary."""
    for child in node.children:
        yield child
        if child.isolation is Isolation.SHARED:
            yield from _walk_boundary(child)


def _shared_depth_error(node: AgentNode, tool: int, name: str) -> Diagnostic:
    return node.template.document.diagnostic(
        Reason.SHARED_DEPTH_EXCEEDED,
        ("spec", "tools", tool, "agent"),
        f"binding `{name}` is Shared in AgentTemplate `{node.template.name}`, which binding `{node.path}` "
        "reaches as Shared too",
        hint=f"set `isolation: Dedicated` on binding `{name}` or on binding `{node.path}`",
    )


_NAME_PATTERN: Final = re.compile(rf"[A-Za-z][A-Za-z0-9_-]{{0,{_MAX_NAME_LENGTH - 1}}}")


def fold_name(name: str) -> str:
    """What a binding name is compared by: lower case, with `-` as `_`."""
    return name.lower().replace("-", "_")


def check_binding_names(boundary: Boundary) -> Iterator[Diagnostic]:
    """Binding names that no runtime takes, and those that a boundary has twice (DESIGN 6).

    A boundary's names are those of all bindings, Shared and Dedicated, that its nodes hold. A fault is told
    once, however often its template is met.
    """
    for template in {node.template.name: node.template for node in boundary.nodes}.values():
        for tool, binding in agent_bindings(template):
            if problem := _find_name_problem(binding.name):
                yield _invalid_name_error(template, tool, *problem)
    yield from _check_unique(boundary)


def _check_unique(boundary: Boundary) -> Iterator[Diagnostic]:
    first: dict[str, tuple[AgentNode, int, AgentBinding]] = {}
    reported: set[tuple[str, int]] = set()
    for node in boundary.nodes:
        for tool, binding in agent_bindings(node.template):
            name, key = fold_name(binding.name), (node.template.name, tool)
            if name not in first:
                first[name] = node, tool, binding
            elif key not in reported:
                reported.add(key)
                yield _duplicate_name_error((node, tool, binding), first[name])


def _find_name_problem(name: str) -> tuple[str, str] | None:
    """What is wrong with a name, and what to do; None when nothing is."""
    if len(name) > _MAX_NAME_LENGTH:
        return f"a binding name has {len(name)} characters", f"shorten it to at most {_MAX_NAME_LENGTH}"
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


def _duplicate_name_error(
    second: tuple[AgentNode, int, AgentBinding], first: tuple[AgentNode, int, AgentBinding]
) -> Diagnostic:
    node, tool, binding = second
    template, other = node.template, first[0].child_path(first[2])
    hint = f"rename binding `{binding.name}` of AgentTemplate `{template.name}`"
    if (first[0].template.name, first[1]) == (template.name, tool):
        # One binding met twice, because its template is: another name would only repeat as well.
        hint = f"set `isolation: Dedicated` on binding `{node.path}`"
    return template.document.diagnostic(
        Reason.DUPLICATE_BINDING_NAME,
        ("spec", "tools", tool, "agent", "name"),
        f"binding `{node.child_path(binding)}` has the name of binding `{other}` in one runtime boundary, where "
        "case is ignored and `-` is `_`",
        hint=hint,
    )
