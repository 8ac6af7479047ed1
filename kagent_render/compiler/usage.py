"""Find out which agents and artifacts are still needed, without compiling anything.

Output that is not needed may be deleted. To be safe, what an invalid manifest names also counts as needed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, PlatformAgentRef
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.values import value_class
from kagent_render.compiler.controller.v0.agents import compile_v0_agents
from kagent_render.compiler.lock.inputs import digest_specs
from kagent_render.compiler.output.layout import Owner
from kagent_render.compiler.skills import artifact_fields
from kagent_render.compiler.tree.attachment import (
    BrokenHarness,
    BrokenTemplate,
    PairGraph,
    find_candidates,
    resolve_pairs,
)
from kagent_render.manifests.decoding import DecodedDocument, decode_document, decode_documents
from kagent_render.manifests.hub import KAGENT_V1, AgentTemplate, ArtifactSource, LabelSelector
from kagent_render.manifests.index import ObjectIndex
from kagent_render.manifests.objects import PRIMARY_KINDS, get_field, get_list
from kagent_render.manifests.packages.errors import ArtifactError

_PAIR_KINDS: Final = ("Agent", "AgentTemplate", "Harness")


def find_declared_owners(documents: Sequence[Document]) -> set[Owner]:
    """Find the agents and PlatformAgents that the documents define, including invalid ones."""
    inventory, _ = decode_documents(documents)
    candidates = find_candidates(
        inventory, find_invalid_templates(documents, inventory), find_invalid_harnesses(documents, inventory)
    )
    owners: set[Owner] = {candidate.pair for candidate in candidates}
    owners |= {agent.pair for agent in compile_v0_agents(documents)}
    owners |= {PlatformAgentRef(*key) for key in inventory.platform_agents}
    owners |= {
        PlatformAgentRef(namespace, name)
        for kind, namespace, name in inventory.broken
        if kind == "PlatformAgent"
    }
    return owners


@value_class
class ArtifactUse:
    """A reference to an artifact from a field of an AgentTemplate."""

    source: ArtifactSource
    template: AgentTemplate
    field: FieldPath

    def diagnostic(self, failure: ArtifactError) -> Diagnostic:
        """Convert an artifact error to a diagnostic that points at this field."""
        return self.template.document.diagnostic(
            failure.reason, self.field, failure.message, hint=failure.hint
        )


@value_class
class ArtifactUses:
    """The places where a project's AgentTemplates reference artifacts.

    `source_errors` lists invalid or unreadable manifests. If there are any, `known` may be incomplete.
    """

    known: tuple[ArtifactUse, ...]
    source_errors: tuple[Diagnostic, ...]

    @property
    def sources(self) -> list[ArtifactSource]:
        """The sources of the referenced artifacts, without duplicates, in order of first use."""
        return list(dict.fromkeys(use.source for use in self.known))


def find_artifact_uses(
    documents: Sequence[Document], decode_one: Callable[[Document], DecodedDocument] = decode_document
) -> ArtifactUses:
    """Find the artifacts to vendor for all agents, including agents that would fail to compile."""
    decoded, diagnostics = decode_documents(documents, decode_one)
    digested, digest_errors = digest_specs(decoded)
    inventory = digested.inventory
    graphs = resolve_pairs(
        inventory, find_invalid_templates(documents, inventory), find_invalid_harnesses(documents, inventory)
    )
    uses = (
        ArtifactUse(source, template, field)
        for template in collect_templates(graphs).values()
        for field, source in artifact_fields(template)
        if not source.is_in_tree
    )
    return ArtifactUses(
        tuple(uses),
        tuple(diagnostic for diagnostic in [*diagnostics, *digest_errors] if _may_hide_artifacts(diagnostic)),
    )


def collect_templates(graphs: Iterable[PairGraph]) -> dict[tuple[str, str], AgentTemplate]:
    """Return the templates that the agents use, keyed by namespace and `AgentTemplate.key`."""
    return {
        (node.template.namespace, node.template.key): node.template
        for graph in graphs
        if graph.tree is not None
        for node in graph.tree.nodes
    }


def _may_hide_artifacts(diagnostic: Diagnostic) -> bool:
    """Return True if a diagnostic is an error that could cause artifact references to be missed.

    Any error in an AgentTemplate or Harness counts. So does an error in an unrecognized document, which may
    be an AgentTemplate or Harness with a misspelled `kind`.
    """
    if not diagnostic.is_error or diagnostic.object is None:
        return diagnostic.is_error
    kind = diagnostic.object.kind
    return kind in _PAIR_KINDS or (diagnostic.object.group, kind) not in PRIMARY_KINDS


def find_invalid_templates(documents: Sequence[Document], inventory: ObjectIndex) -> Iterator[BrokenTemplate]:
    """Yield the labels and Harness names of each AgentTemplate and Agent that failed validation.

    The caller uses them to find the affected agents, and reports those as failed instead of deleted.
    """
    for document, namespace, name in _invalid_documents("AgentTemplate", documents, inventory):
        yield BrokenTemplate(namespace, name, _read_includes(document), _read_labels(document))
    for document, namespace, name in _invalid_documents("Agent", documents, inventory):
        harness = get_field(document.value, "spec", "harnessRef", "name")
        if isinstance(harness, str) and harness:
            yield BrokenTemplate(namespace, name, (harness,), {})


def find_invalid_harnesses(documents: Sequence[Document], inventory: ObjectIndex) -> Iterator[BrokenHarness]:
    """Yield the label selector of each Harness that failed validation.

    The caller uses it to find the affected agents, and reports those as failed instead of deleted.
    """
    for document, namespace, name in _invalid_documents("Harness", documents, inventory):
        yield BrokenHarness(namespace, name, _read_selector(document))


def _invalid_documents(
    kind: str, documents: Sequence[Document], inventory: ObjectIndex
) -> Iterator[tuple[Document, str, str]]:
    for document in documents:
        ref = document.ref
        identity = (ref.kind, ref.namespace or "", ref.name or "")
        if ref.kind == kind and identity in inventory.broken:
            yield document, identity[1], identity[2]


def _read_selector(document: Document) -> LabelSelector | None:
    """Return the template selector of an invalid Harness, or None if the selector is invalid too."""
    from kagent_render.manifests.harness import Admission, convert_admission
    from kagent_render.manifests.shape import apply_defaults
    from kagent_render.manifests.validation import validate_spec

    typed, _ = validate_spec(
        Admission, apply_defaults(Admission, get_field(document.value, "spec", "allowedAgentTemplates"))
    )
    return convert_admission(typed) if isinstance(typed, Admission) else None


def _read_includes(document: Document) -> tuple[str, ...] | None:
    """Return the names in `spec.harnesses.include`, or None if Harnesses select the template by label."""
    if document.ref.api_version == KAGENT_V1:
        return ()
    if not document.ref.api_version.endswith("/v1alpha2"):
        return None
    entries = get_list(document.value, "spec", "harnesses", "include")
    names = (entry.get("name") for entry in entries if isinstance(entry, dict))
    return tuple(dict.fromkeys(name for name in names if isinstance(name, str) and name))


def _read_labels(document: Document) -> dict[str, str]:
    labels = as_mapping(get_field(document.value, "metadata", "labels"))
    return {key: value for key, value in labels.items() if isinstance(value, str)}
