"""The objects of one namespace that attachment and composition look at: no reference ever leaves it.

The tree of a root AgentTemplate: its agent bindings unfolded, so that every binding is a node.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, TypeVar

from kagent_render.api.hub import AgentBinding, AgentTemplate, Isolation
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import suggest_sorted_name

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kagent_render.api.hub import Harness, Inventory
    from kagent_render.diagnostics.model import Diagnostic


_T = TypeVar("_T")

MAX_NODES: Final = 64
"""Nodes of the largest tree (DESIGN 6)."""


@dataclass(frozen=True, slots=True)
class Namespace:
    """The Harnesses and AgentTemplates of one namespace by name, with their names in order.

    `broken_harnesses` and `broken_templates` name documents that exist but could not be decoded.
    """

    harnesses: Mapping[str, Harness] = field(default_factory=dict)
    templates: Mapping[str, AgentTemplate] = field(default_factory=dict)
    harness_names: tuple[str, ...] = ()
    template_names: tuple[str, ...] = ()
    broken_harnesses: frozenset[str] = frozenset()
    broken_templates: frozenset[str] = frozenset()


def split_namespaces(inventory: Inventory) -> dict[str, Namespace]:
    """Divide an inventory into its namespaces, both in name order, in one pass over its objects."""
    harnesses = _by_namespace(inventory.harnesses)
    templates = _by_namespace(inventory.templates)
    broken_harnesses = _broken_by_namespace(inventory, "Harness")
    broken_templates = _broken_by_namespace(inventory, "AgentTemplate")
    return {
        name: Namespace(
            harnesses.get(name, {}),
            templates.get(name, {}),
            tuple(harnesses.get(name, ())),
            tuple(templates.get(name, ())),
            frozenset(broken_harnesses.get(name, ())),
            frozenset(broken_templates.get(name, ())),
        )
        for name in sorted({*harnesses, *templates, *broken_harnesses, *broken_templates})
    }


def _by_namespace(objects: Mapping[tuple[str, str], _T]) -> dict[str, dict[str, _T]]:
    split: defaultdict[str, dict[str, _T]] = defaultdict(dict)
    for namespace, name in sorted(objects):
        split[namespace][name] = objects[namespace, name]
    return split


def _broken_by_namespace(inventory: Inventory, kind: str) -> dict[str, set[str]]:
    split: defaultdict[str, set[str]] = defaultdict(set)
    for broken_kind, namespace, name in inventory.broken:
        if broken_kind == kind:
            split[namespace].add(name)
    return split


@dataclass(frozen=True, slots=True)
class AgentNode:
    """One template at one place of the tree.

    `path` and `parent` are binding paths, `boundary` that of the node whose runtime runs this one. `binding`
    and `tool`, its index in the parent's `spec.tools`, are None at the root, and so is `parent`. `children`
    are in document order.
    """

    template: AgentTemplate
    path: str = ""
    binding: AgentBinding | None = None
    tool: int | None = None
    parent: str | None = None
    boundary: str = ""
    children: tuple[AgentNode, ...] = ()

    @property
    def isolation(self) -> Isolation:
        """The binding's isolation; Dedicated for the root, which has a runtime of its own as well."""
        return self.binding.isolation if self.binding else Isolation.DEDICATED

    @property
    def name(self) -> str:
        """The name of the agent at this place: the binding's, or the root template's."""
        return self.binding.name if self.binding else self.template.name

    def child_path(self, binding: AgentBinding) -> str:
        """The binding path of a binding that this node's template holds."""
        return f"{self.path}/{binding.name}" if self.binding else binding.name

    @property
    def description(self) -> str:
        """The description for cards and configurations: the binding's, or the root template's."""
        return self.binding.description if self.binding else self.template.description


@dataclass(frozen=True, slots=True)
class AgentTree:
    """A root with every node below it, in document order with parents first."""

    root: AgentNode
    nodes: tuple[AgentNode, ...]


@dataclass(frozen=True, slots=True)
class TreeExpansion:
    """What could be unfolded, what could not, and whether an invalid document stands in the way."""

    tree: AgentTree
    diagnostics: tuple[Diagnostic, ...]
    blocked: bool


def agent_bindings(template: AgentTemplate) -> Iterator[tuple[int, AgentBinding]]:
    """The agent bindings of a template, each with its index in `spec.tools`."""
    return ((i, tool) for i, tool in enumerate(template.tools) if isinstance(tool, AgentBinding))


def build_tree(root: AgentTemplate, namespace: Namespace) -> TreeExpansion:
    """Unfold `root` to at most 64 nodes, whatever the graph behind it.

    A binding that names a missing or broken template or closes a cycle has no node; at the first node too
    many the walk ends. A fault is told once, however often its template is met.
    """
    builder = _TreeBuilder(root, namespace)
    root_node = builder.expand(AgentNode(root), ())
    tree = AgentTree(root_node, tuple(_walk(root_node)))
    referenced = list(_list_bindings(tree))
    missing = (
        _not_found_error(*found, namespace) for found in referenced if _is_missing(found[2], namespace)
    )
    return TreeExpansion(
        tree,
        (*builder.errors.values(), *missing),
        any(binding.template in namespace.broken_templates for _, _, binding in referenced),
    )


class _TreeBuilder:
    """One walk, depth first in document order; `faults` is by the template and tool that hold them."""

    def __init__(self, root: AgentTemplate, namespace: Namespace) -> None:
        self.errors: dict[tuple[str, int], Diagnostic] = {}
        self._root = root
        self._namespace = namespace
        self._count = 1
        self._full = False

    def expand(self, node: AgentNode, ancestors: tuple[str, ...]) -> AgentNode:
        """Give `node` its children; each level adds a node, so the limit bounds the recursion too."""
        lineage = (*ancestors, node.template.name)
        children = []
        for tool, binding in agent_bindings(node.template):
            if self._full:
                break
            template = self._resolve_binding(node.template, tool, binding, lineage)
            if template is not None:
                children.append(self.expand(_build_child(node, tool, binding, template), lineage))
        return replace(node, children=tuple(children))

    def _resolve_binding(
        self, parent: AgentTemplate, tool: int, binding: AgentBinding, lineage: tuple[str, ...]
    ) -> AgentTemplate | None:
        template = self._namespace.templates.get(binding.template)
        if template is None:
            return None
        if template.name in lineage:
            if (parent.name, tool) not in self.errors:
                self.errors[parent.name, tool] = _cycle_error(parent, tool, template, lineage)
            return None
        if self._count == MAX_NODES:
            self._full = True
            self.errors[parent.name, tool] = _too_large_error(parent, tool, self._root)
            return None
        self._count += 1
        return template


def _build_child(parent: AgentNode, tool: int, binding: AgentBinding, template: AgentTemplate) -> AgentNode:
    path = parent.child_path(binding)
    boundary = path if binding.isolation is Isolation.DEDICATED else parent.boundary
    return AgentNode(template, path, binding, tool, parent.path, boundary)


def _walk(node: AgentNode) -> Iterator[AgentNode]:
    yield node
    for child in node.children:
        yield from _walk(child)


def _list_bindings(tree: AgentTree) -> Iterator[tuple[AgentTemplate, int, AgentBinding]]:
    """Every agent binding of every template in the tree, once."""
    for template in {node.template.name: node.template for node in tree.nodes}.values():
        for tool, binding in agent_bindings(template):
            yield template, tool, binding


def _is_missing(binding: AgentBinding, namespace: Namespace) -> bool:
    return binding.template not in namespace.templates and binding.template not in namespace.broken_templates


def _not_found_error(
    parent: AgentTemplate, tool: int, binding: AgentBinding, namespace: Namespace
) -> Diagnostic:
    suggestion = suggest_sorted_name(binding.template, namespace.template_names)
    create = (
        f"create AgentTemplate `{binding.template}` in namespace `{parent.namespace}`, or remove the binding"
    )
    return parent.document.diagnostic(
        Reason.TEMPLATE_NOT_FOUND,
        ("spec", "tools", tool, "agent", "templateRef", "name"),
        f"binding `{binding.name}` names AgentTemplate `{binding.template}`, which does not exist in "
        f"namespace `{parent.namespace}`",
        hint=f"change it to `{suggestion}`" if suggestion else create,
    )


def _cycle_error(
    parent: AgentTemplate, tool: int, closing: AgentTemplate, lineage: tuple[str, ...]
) -> Diagnostic:
    cycle = " -> ".join((*lineage[lineage.index(closing.name) :], closing.name))
    return parent.document.diagnostic(
        Reason.CYCLE_DETECTED,
        ("spec", "tools", tool, "agent", "templateRef", "name"),
        f"agent bindings form the cycle `{cycle}`",
        hint=f"remove this binding of AgentTemplate `{parent.name}`, or bind another AgentTemplate",
    )


def _too_large_error(parent: AgentTemplate, tool: int, root: AgentTemplate) -> Diagnostic:
    return parent.document.diagnostic(
        Reason.TREE_TOO_LARGE,
        ("spec", "tools", tool, "agent"),
        f"the tree of AgentTemplate `{root.name}` has more than {MAX_NODES} nodes, counting each binding",
        hint=f"remove agent bindings from the tree of AgentTemplate `{root.name}`",
    )
