"""What attachment, tree and boundaries say about each candidate pair.

Which pairs of Harness and root AgentTemplate the manifests ask for.

The condition Accepted: both sides of a pair agree, for every template of the tree.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from itertools import chain, islice
from typing import TYPE_CHECKING, Final

from kagent_render.diagnostics.model import PairRef, deduplicate
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import suggest_sorted_name
from kagent_render.graph.boundaries import check_binding_names, check_shared_depth, split_boundaries
from kagent_render.graph.tree import Namespace, build_tree, split_namespaces

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from kagent_render.api.hub import AgentTemplate, Harness, Inventory, LabelRequirement, LabelSelector
    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.graph.boundaries import Boundary
    from kagent_render.graph.tree import AgentNode, AgentTree


MAX_PAIR_DIAGNOSTICS: Final = 1_000
"""Faults kept for one pair: a few templates that all bind each other have thousands, in every pair anew."""

_MAX_LISTED_VALUES = 3
"""Values of one requirement that a message spells out."""


@dataclass(frozen=True, slots=True)
class PairGraph:
    """One candidate with all that its graph shows.

    `tree` is what could be unfolded, so that later stages can collect their faults too; None when the root's
    document is invalid. `blocked` tells that the pair needs an invalid document. `diagnostics` are in source
    order, each with its pair.
    """

    candidate: Candidate
    tree: AgentTree | None
    boundaries: tuple[Boundary, ...]
    diagnostics: tuple[Diagnostic, ...]
    blocked: bool

    @property
    def is_valid(self) -> bool:
        """Whether the tree is whole and without errors, so that the pair can be compiled."""
        return not self.blocked and not any(found.is_error for found in self.diagnostics)


def resolve_pairs(
    inventory: Inventory,
    broken: Iterable[BrokenTemplate] = (),
    broken_harnesses: Iterable[BrokenHarness] = (),
) -> list[PairGraph]:
    """Resolve every candidate pair of an inventory, by (namespace, harness, template)."""
    namespaces = split_namespaces(inventory)
    return [
        resolve_pair(candidate, namespaces.get(candidate.pair.namespace, Namespace()))
        for candidate in find_candidates(inventory, broken, broken_harnesses)
    ]


def resolve_pair(candidate: Candidate, namespace: Namespace) -> PairGraph:
    """Unfold a candidate's tree and collect every fault of its graph, not only the first."""
    if candidate.template is None:
        return PairGraph(candidate, None, (), (), blocked=True)
    expansion = build_tree(candidate.template, namespace)
    parts = split_boundaries(expansion.tree)
    found = chain(
        check_acceptance(candidate, expansion.tree, namespace),
        expansion.diagnostics,
        check_shared_depth(expansion.tree),
        (error for boundary in parts for error in check_binding_names(boundary)),
    )
    return PairGraph(
        candidate,
        expansion.tree,
        parts,
        tuple(error.with_pair(candidate.pair) for error in deduplicate(islice(found, MAX_PAIR_DIAGNOSTICS))),
        candidate.blocked or expansion.blocked,
    )


@dataclass(frozen=True, slots=True)
class Candidate:
    """A pair that is asked for, whether or not it can be accepted.

    `template` is None when its document could not be decoded, `harness` also when there is none. `include`
    is the pair's entry in `spec.harnesses.include`; None in a dialect without that list. `blocked` tells
    that one of the two documents is invalid.
    """

    pair: PairRef
    template: AgentTemplate | None
    harness: Harness | None
    include: int | None = None
    blocked: bool = False


@dataclass(frozen=True, slots=True)
class BrokenTemplate:
    """What could still be read of an AgentTemplate that could not be decoded.

    `includes` None means that the dialect has no include list, so that selectors decide over `labels`.
    """

    namespace: str
    name: str
    includes: tuple[str, ...] | None
    labels: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class BrokenHarness:
    """What could still be read of a Harness that could not be decoded; `admission` None admits nothing."""

    namespace: str
    name: str
    admission: LabelSelector | None


def find_candidates(
    inventory: Inventory,
    broken: Iterable[BrokenTemplate] = (),
    broken_harnesses: Iterable[BrokenHarness] = (),
) -> list[Candidate]:
    """Every pair that is asked for, by (namespace, harness, template), with those of broken objects blocked.

    A template with an include list asks once per entry, any other is asked for by each Harness of its
    namespace whose selector admits it (DESIGN 6).
    """
    invalid_templates: defaultdict[str, list[BrokenTemplate]] = defaultdict(list)
    for template in broken:
        invalid_templates[template.namespace].append(template)
    invalid_harnesses: defaultdict[str, list[BrokenHarness]] = defaultdict(list)
    for harness in broken_harnesses:
        invalid_harnesses[harness.namespace].append(harness)
    namespaces = split_namespaces(inventory)
    found: dict[PairRef, Candidate] = {}
    for name in {*namespaces, *invalid_templates}:
        namespace = namespaces.get(name, Namespace())
        for candidate in _find_in_namespace(
            name, namespace, invalid_templates[name], invalid_harnesses[name]
        ):
            found.setdefault(candidate.pair, candidate)
    return [found[pair] for pair in sorted(found)]


def _find_in_namespace(
    name: str, namespace: Namespace, broken: list[BrokenTemplate], broken_harnesses: list[BrokenHarness]
) -> Iterator[Candidate]:
    admission = _SelectorIndex((*namespace.harnesses.values(), *broken_harnesses))
    for template in namespace.templates.values():
        invalid = template.name in namespace.broken_templates
        for include, harness in _select_harnesses(template.harnesses, template.labels, admission):
            yield Candidate(
                PairRef(name, harness, template.name),
                template,
                namespace.harnesses.get(harness),
                include,
                blocked=invalid or harness in namespace.broken_harnesses,
            )
    for unreadable in broken:
        for include, harness in _select_harnesses(unreadable.includes, unreadable.labels, admission):
            pair = PairRef(name, harness, unreadable.name)
            yield Candidate(pair, None, namespace.harnesses.get(harness), include, blocked=True)


def _select_harnesses(
    includes: tuple[str, ...] | None, labels: Mapping[str, str], admission: _SelectorIndex
) -> Iterable[tuple[int | None, str]]:
    if includes is not None:
        return enumerate(includes)
    return ((None, harness.name) for harness in admission.find_matching(labels))


class _SelectorIndex:
    """The Harnesses of one namespace, filed by one label that each of them demands.

    A selector nearly always demands a label, so a template meets only the few Harnesses that may admit it.
    """

    def __init__(self, harnesses: Iterable[Harness | BrokenHarness]) -> None:
        self._by_label: defaultdict[tuple[str, str] | None, list[Harness | BrokenHarness]] = defaultdict(list)
        for harness in harnesses:
            for label in _index_keys(harness):
                self._by_label[label].append(harness)

    def find_matching(self, labels: Mapping[str, str]) -> Iterator[Harness | BrokenHarness]:
        """Each Harness whose selector admits `labels`, once."""
        for label in (None, *labels.items()):
            for harness in self._by_label.get(label, ()):
                if harness.admission is not None and harness.admission.matches(labels):
                    yield harness


def _index_keys(harness: Harness | BrokenHarness) -> set[tuple[str, str] | None]:
    if harness.admission is None:
        return set()
    for requirement in harness.admission.requirements:
        if requirement.operator == "In":
            return {(requirement.key, value) for value in requirement.values}
    return {None}


def check_acceptance(candidate: Candidate, tree: AgentTree, namespace: Namespace) -> Iterator[Diagnostic]:
    """Why the Harness and the templates of `tree` do not accept each other (DESIGN 6)."""
    name = candidate.pair.harness
    if candidate.harness is None and name not in namespace.broken_harnesses:
        yield _harness_not_found(candidate, tree.root.template, namespace)
        return
    for node in _first_node_per_template(tree):
        if node.template.harnesses is not None and name not in node.template.harnesses:
            yield _not_included(node, name)
        if candidate.harness is not None:
            yield from _check_admission(node, candidate.harness)


def _first_node_per_template(tree: AgentTree) -> list[AgentNode]:
    return list({node.template.name: node for node in reversed(tree.nodes)}.values())[::-1]


def _harness_not_found(candidate: Candidate, template: AgentTemplate, namespace: Namespace) -> Diagnostic:
    pair = candidate.pair
    others = [name for name in namespace.harness_names if name not in (template.harnesses or ())]
    suggestion = suggest_sorted_name(pair.harness, others)
    create = f"create Harness `{pair.harness}` in namespace `{pair.namespace}`, or remove the entry"
    return template.document.diagnostic(
        Reason.HARNESS_NOT_FOUND,
        ("spec", "harnesses", "include", candidate.include or 0, "name"),
        f"AgentTemplate `{template.name}` includes Harness `{pair.harness}`, which does not exist in "
        f"namespace `{pair.namespace}`",
        hint=f"change it to `{suggestion}`" if suggestion else create,
    )


def _not_included(node: AgentNode, harness: str) -> Diagnostic:
    return node.template.document.diagnostic(
        Reason.NOT_INCLUDED,
        ("spec", "harnesses", "include"),
        f"{_describe_node(node)} does not include Harness `{harness}`, on which its tree runs",
        hint=f"add `{harness}` to `spec.harnesses.include` of AgentTemplate `{node.template.name}`",
    )


def _check_admission(node: AgentNode, harness: Harness) -> Iterator[Diagnostic]:
    labels = node.template.labels
    if harness.admission is None:
        yield _not_admitted(
            node,
            f"Harness `{harness.name}` has no `spec.allowedAgentTemplates`, so it does not admit "
            f"{_describe_node(node)}",
            f"add `spec.allowedAgentTemplates.selector` to Harness `{harness.name}`",
        )
        return
    unmet = [rule for rule in harness.admission.requirements if not rule.matches(labels)]
    if unmet:
        mismatches = " and ".join(_describe_mismatch(rule, labels) for rule in unmet)
        fixes = ", and ".join(_suggest_label_fix(rule, labels) for rule in unmet)
        yield _not_admitted(
            node,
            f"Harness `{harness.name}` does not admit {_describe_node(node)}: {mismatches}",
            f"{fixes} in `metadata.labels` of AgentTemplate `{node.template.name}`",
        )


def _not_admitted(node: AgentNode, message: str, hint: str) -> Diagnostic:
    return node.template.document.diagnostic(Reason.NOT_ADMITTED, ("metadata", "labels"), message, hint=hint)


def _describe_node(node: AgentNode) -> str:
    bound = f" (bound as `{node.path}`)" if node.path else ""
    return f"AgentTemplate `{node.template.name}`{bound}"


def _describe_mismatch(rule: LabelRequirement, labels: Mapping[str, str]) -> str:
    """Say which label is wrong, what it should be, and what it is."""
    actual = f"is `{labels[rule.key]}`" if rule.key in labels else "is missing"
    match rule.operator:
        case "Exists":
            return f"label `{rule.key}` is missing"
        case "DoesNotExist":
            return f"label `{rule.key}` must be absent"
        case "NotIn":
            return f"label `{rule.key}` must not be `{labels[rule.key]}`"
        case _:
            return f"label `{rule.key}` must be {_format_values(rule.values)} but {actual}"


def _format_values(values: tuple[str, ...]) -> str:
    shown = [f"`{value}`" for value in values[:_MAX_LISTED_VALUES]]
    if len(values) > _MAX_LISTED_VALUES:
        shown.append(f"one of {len(values) - _MAX_LISTED_VALUES} more")
    return " or ".join(shown) or "a value that the Harness lists"


def _suggest_label_fix(rule: LabelRequirement, labels: Mapping[str, str]) -> str:
    match rule.operator:
        case "Exists":
            return f"add label `{rule.key}`"
        case "DoesNotExist":
            return f"remove label `{rule.key}`"
        case "NotIn":
            return f"change label `{rule.key}`"
        case _:
            value = rule.values[0] if rule.values else ""
            if rule.key in labels:
                return f"change label `{rule.key}` to `{value}`"
            return f"add label `{rule.key}: {value}`"
