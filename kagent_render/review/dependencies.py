"""Compare the objects that an agent depends on, but that are not compiled into it.

These are the workloads and gateways behind its MCP servers, its Secrets and whatever creates them, the
objects that a chart gives it, and the Git sources that all of those come from. Everything here reads the
inventories of the two versions and builds nothing. `fields.py` classifies each changed field.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cache, cached_property
from typing import Any, Final, NamedTuple

from kagent_render.common.diagnostics.wording import format_list
from kagent_render.common.formats.document import BuildOrigin, Document, as_mapping
from kagent_render.manifests.credentials import redact_credentials
from kagent_render.manifests.external import EXTERNAL_DIRECTORY, is_external
from kagent_render.manifests.objects import get_field, is_input
from kagent_render.review import topics
from kagent_render.review.changes import (
    NEW_VALUES_NOTE,
    NEWLY_USED_NOTE,
    Change,
    ChangeKind,
    unconfirmed,
)
from kagent_render.review.entrypoints import find_new_place
from kagent_render.review.facts import REDACTED, Fact
from kagent_render.review.fields import FieldChange, combine, compare_objects
from kagent_render.review.model import SubjectSnapshot
from kagent_render.review.sides import AgentVersion, Side
from kagent_render.review.summary import yaml_diff
from kagent_render.review.textdiff import hide_plugin_values
from kagent_render.review.topics import Effect
from kagent_render.sources.built import with_default_namespace
from kagent_render.sources.deployers import apply_policy
from kagent_render.sources.kinds import Source
from kagent_render.sources.references import ANY, RBAC_GROUP, list_references
from kagent_render.sources.routes import pod_template
from kagent_render.sources.secrets import NAME_HASH

_BOOKKEEPING: Final = re.compile(
    r"app\.kubernetes\.io/(version|managed-by|part-of)|(meta\.)?helm\.sh/(chart|release-.*)|checksum/.*|description"
    r"|argocd\.argoproj\.io/(sync-wave|compare-options)|kubectl\.kubernetes\.io/.*|prometheus\.io/.*"
    r"|(\w+\.)?reloader\.stakater\.com/.*"
)
"""The labels and annotations that only describe an object, or that get its Pods monitored or restarted."""

_RESTRICTING_KINDS: Final = ("Policy", "Authentication", "Config", "ConfigMap", "Namespace")
"""The endings of the kinds that can restrict a server, so that deleting one can add access."""

_SECRET_DIGEST: Final = "secretValues"  # noqa: S105


class _Copy(NamedTuple):
    """An object as one source deploys it."""

    document: Document
    source: Source


class _Usage(NamedTuple):
    """The objects that some agents use, as (namespace, `KIND NAME`), and the builds that deploy them."""

    objects: set[tuple[str | None, str]]
    builds: set[str]


class Dependencies:
    """Compares dependencies between the base and the head."""

    def __init__(self, base: Side, head: Side) -> None:
        self._base, self._head = base, head
        self._compare_copies = cache(self._compare_copies_uncached)
        # Many agents share one model or server.
        self._list_connected = cache(lambda graph, used: [*graph.route(used), *graph.list_attached(used)])

    def compare_installation(self) -> list[Change]:
        """Return the changes to kagent's controller and the other objects that affect all agents."""
        old, new = self._list_installation(self._base), self._list_installation(self._head)
        # Uninstalling kagent takes every agent with it.
        return list(self._compare(old, new)) if new else []

    def _list_installation(self, side: Side) -> list[_Copy]:
        graph, start = side.inventory.graph, list(side.installation)
        # The agents of a chart that could not be built are unknown, but their Secrets may still be edited.
        for source in self._head.inventory.sources:
            if source.gaps and not self._head.view.is_excluded(source.path):
                start += source.guess_secrets(graph)
        return _list_copies(side, graph.follow(start))

    def compare_agent(self, before: AgentVersion | None, after: AgentVersion) -> list[Change]:
        """Return the changes to what an agent uses in the head. `before` is None for a new agent.

        What the agent no longer uses cannot matter. The base is trusted, so starting to use one of its
        workloads is no change here. It is judged by the abilities that it gives.
        """
        only_text = _list_prompt_sources(after)
        old, new = (self._collect(side, after, only_text) for side in (self._base, self._head))
        # An account may have a cloud role, which no ability shows. So it is new to each agent that takes it.
        taken = _list_own_accounts(after) - (_list_own_accounts(before) if before else set())
        old = [copy for copy in old if _title(copy.document) not in taken]
        changes = list(self._compare(old, new, only_text))
        sources = [*_list_sources(after), *(copy.source for copy in new)]
        if before:
            changes += self._compare_origins(
                [*_list_sources(before), *(copy.source for copy in old)], sources
            )
        else:
            changes += self._find_untrusted_origins(sources)
        if after.project.compilation and after.project.compilation.config.locks_only:
            # kagent's controller looks references up in the cluster. Rendered output has them built in.
            changes += self._find_undeployed(_list_usage([before]) if before else self._base_usage, after)
        return list(dict.fromkeys(changes))

    def _collect(self, side: Side, agent: AgentVersion, only_text: set[str]) -> list[_Copy]:
        """Return the objects of one version that the head's `agent` refers to, directly or indirectly.

        A ConfigMap that a dependency reads is more than a prompt, so it is removed from `only_text`.
        """
        graph = side.inventory.graph
        compiled = {
            (document.ref.kind, document.ref.name): document
            for document in agent.used
            if not is_external(document)
        }
        start: list[Document] = []
        rivals: list[_Copy] = []
        for document in agent.used:
            start += self._list_connected(graph, document)
            for reference in list_references(document):
                found = graph.resolve(reference)
                own = compiled.get((reference.kind, reference.name)) if reference.is_compiled else None
                # A compiled object is compared through its facts. Those of a Service lack its workloads.
                if own and reference.kind != "Service":
                    rivals += self._list_rivals(side, agent, own, found)
                # A wildcard only lists candidates, such as every Harness. The compiler has chosen among them.
                elif reference.name != ANY:
                    start += found
        reached = graph.follow(start)
        for document in reached:
            for reference in list_references(document):
                if not reference.is_prompt:
                    only_text.discard(reference.name)
        return [*_list_copies(side, reached), *rivals]

    def _list_rivals(
        self, side: Side, agent: AgentVersion, own: Document, copies: Sequence[Document]
    ) -> Iterator[_Copy]:
        """Yield the other definitions of a compiled object, since the cluster may get one of those."""
        for copy in _list_copies(side, (document for document in copies if document not in side.compiled)):
            # A stray example does not replace an object that the agent's own build applies.
            if copy.source.is_plain and any(
                not source.is_plain for source in self._head.find_sources(own) if source in agent.sources
            ):
                continue
            # If only one version compiles an object, it is reported with the agent that uses it there.
            if not self._is_compiled_there(self._head if side is self._base else self._base, copy):
                yield copy

    def _is_compiled_there(self, other: Side, copy: _Copy) -> bool:
        ref = copy.document.ref
        twins = _list_copies(other, other.inventory.graph.find(ref.kind, ref.namespace, ref.name or ""))
        # The head's copy must be unchanged, or it could hide behind a harmless one that is compiled.
        for twin in twins:
            is_same_source = other is self._head and twin.source.label == copy.source.label
            if twin.document in other.compiled and (
                twin.document.value == copy.document.value or is_same_source
            ):
                return True
        return False

    def _compare(
        self, old: Iterable[_Copy], new: Iterable[_Copy], only_text: Iterable[str] = ()
    ) -> Iterator[Change]:
        by_name: defaultdict[tuple[str, str], tuple[list[_Copy], list[_Copy]]] = defaultdict(lambda: ([], []))
        for index, copies in enumerate((old, new)):
            for copy in dict.fromkeys(copies):
                if copy.document.ref.group == RBAC_GROUP:  # `access` compares roles by their meaning.
                    continue
                # A generated name changes with the content.
                name = NAME_HASH.sub("", copy.document.ref.name or "")
                by_name[copy.document.ref.kind, name][index].append(copy)
        # Nothing refers to a Deployment by name, so one that replaces another is compared with it.
        gone = [key for key, (_, after) in by_name.items() if key[0] == "Deployment" and not after]
        added = [key for key, (before, _) in by_name.items() if key[0] == "Deployment" and not before]
        for old_key, new_key in zip(gone, added, strict=False):
            by_name[new_key][0].extend(by_name.pop(old_key)[0])
        for (kind, name), (before, after) in sorted(by_name.items()):
            yield from self._compare_copies(
                tuple(before), tuple(after), kind == "ConfigMap" and name in only_text
            )

    def _compare_copies_uncached(
        self, old: Sequence[_Copy], new: Sequence[_Copy], is_prompt: bool
    ) -> list[Change]:
        """Compare each copy of an object with the old one from the same place, or else one that has left."""

        def place(copy: _Copy) -> object:
            return copy.source.place, copy.document.ref.namespace

        def content(copy: _Copy) -> dict[str, Any]:
            return _read_content(copy.document, copy.source, is_prompt=is_prompt)

        changes: list[Change | None] = []
        left = [copy for copy in old if place(copy) not in map(place, new)]
        for copy in new:
            candidates = [earlier for earlier in old if place(earlier) == place(copy)] or left
            earlier = max(candidates, key=lambda candidate: content(candidate) == content(copy), default=None)
            if earlier in left:
                left.remove(earlier)
                changes.append(find_new_place(self._head, [earlier.source], [copy.source], [copy.source]))
                if copy.source.is_plain and not earlier.source.is_plain:  # Its kustomization dropped it.
                    changes.append(_describe_removal(copy.document))
            change = describe_edit(copy.document, content(earlier) if earlier else None, content(copy))
            # A new route brings the policies of its gateway with it, which the author did not write.
            if change and not earlier:
                ref = copy.document.ref
                twins = self._base.inventory.graph.find(ref.kind, ref.namespace, ref.name or "")
                if any(twin.value == copy.document.value for twin in twins):
                    change = replace(change, note=NEWLY_USED_NOTE)
            changes.append(change)
        for copy in left:
            # If its source no longer builds, the object may remain. That source is reported as not reviewed.
            if not self._head.has_failed(copy.source):
                removal = _describe_removal(copy.document)
                changes.append(replace(removal, note="another copy remains") if new else removal)
        return [change for change in changes if change]

    def _compare_origins(self, old: Iterable[Source], new: Iterable[Source]) -> Iterator[Change]:
        """Report deployers that now read another repository or branch, whose content nobody reviewed."""
        before, after = _list_origins(self._base, old), _list_origins(self._head, new)
        # A deployer may be renamed or added, as long as it reads a source that the base already trusts.
        old_names = {_title(copy.document) for copy in before}
        kept = [
            copy
            for copy in after
            if _title(copy.document) in old_names or _read_origin(copy.document) not in self._base_origins
        ]
        # `entrypoints.py` reports the first deployer of an existing agent.
        for change in self._compare(before, kept) if before else ():
            if change.widens:
                yield change

    def _find_untrusted_origins(self, sources: Iterable[Source]) -> Iterator[Change]:
        """Report a new agent's deployers whose settings, such as the branch, match none in the base."""
        origins = _list_origins(self._head, sources)
        return self._compare(
            [], [copy for copy in origins if _read_origin(copy.document) not in self._base_origins]
        )

    @cached_property
    def _base_origins(self) -> list[object]:
        settings = [document for source in self._base.inventory.sources for document in source.settings]
        return [_read_origin(document) for document in self._base.inventory.graph.follow(settings)]

    @cached_property
    def _base_usage(self) -> _Usage:
        """What any agent of the base relies on. A new agent has no earlier version to compare with."""
        return _list_usage(self._base.list_agents())

    def _find_undeployed(self, before: _Usage, after: AgentVersion) -> Iterator[Change]:
        """Report the objects that an agent starts to use, if their manifests may never be applied.

        The cluster may already have an object with that name, and a harmless manifest could stand in for it.
        """
        for document in after.used:
            if (
                (document.ref.namespace, _title(document)) in before.objects
                or is_external(document)
                or document in after.manifests
            ):
                continue
            sources = self._head.find_sources(document)
            if apply_policy(document) or not any(
                self._is_applied(source, before, after) for source in sources
            ):
                note = "the review cannot confirm that this manifest is deployed with the agent"
                yield unconfirmed(topics.DEPENDENCY, _title(document), ChangeKind.ADDED, note)

    def _is_applied(self, source: Source, before: _Usage, after: AgentVersion) -> bool:
        # If the agent is a loose file too, whatever applies it is taken to apply the other loose files.
        if source.is_plain and all(own.is_plain for own in after.sources):
            return True
        # A kustomization or deployer that the pull request adds is no proof, because nothing may apply it.
        top = source.chain[0]
        trusted = before.builds | {own.chain[0].label for own in after.sources}
        return top.label in trusted or top.label in self._base_deployers

    @cached_property
    def _base_deployers(self) -> set[str]:
        return {source.chain[0].label for source in self._base.inventory.sources if source.definition}


def _list_usage(agents: Iterable[AgentVersion]) -> _Usage:
    usage = _Usage(set(), set())
    for agent in agents:
        usage.objects.update((document.ref.namespace, _title(document)) for document in agent.used)
        usage.builds.update(source.chain[0].label for source in _list_sources(agent))
    return usage


def _list_own_accounts(agent: AgentVersion) -> set[str]:
    """Return `ServiceAccount NAME` for each account that an agent names, or that kagent creates for it."""
    references = [reference for manifest in agent.manifests for reference in list_references(manifest)]
    return {
        f"ServiceAccount {reference.name}" for reference in references if reference.kind == "ServiceAccount"
    }


def _list_prompt_sources(agent: AgentVersion) -> set[str]:
    """Name the ConfigMaps that only supply an agent's prompts. They are compared as text, not as settings."""
    prompts, settings = set[str](), set[str]()
    for document in agent.used:
        for reference in list_references(document):
            if reference.kind == "ConfigMap":
                names = prompts if reference.is_prompt else settings
                names.add(reference.name)
    return prompts - settings


def _list_origins(side: Side, sources: Iterable[Source]) -> list[_Copy]:
    """Return the settings of the deployers above some sources, and the repositories that those read."""
    origins = []
    for source in dict.fromkeys(outer for inner in sources for outer in inner.chain):
        for settings in source.settings:
            origins.append(_Copy(settings, source))
            for reference in list_references(settings):
                origins += _list_copies(side, side.inventory.graph.resolve(reference))
    return origins


def _read_origin(document: Document) -> object:
    """Return a deployer's settings, except those that do not affect which repository it reads."""
    return {**as_mapping(_read_content(document).get("spec")), "destination": None, "substituteFrom": None}


def _list_sources(agent: AgentVersion) -> list[Source]:
    return [source for document in agent.used for source in agent.side.find_sources(document)]


def _list_copies(side: Side, documents: Iterable[Document]) -> list[_Copy]:
    copies: list[_Copy] = []
    for document in documents:
        # The lock has the record of an external object.
        if not (EXTERNAL_DIRECTORY in document.path and is_input(document)):
            copies += (_Copy(document, source) for source in side.inventory.owners.get(document, ()))
    return copies


def without_dependency_facts(before: AgentVersion, after: AgentVersion) -> SubjectSnapshot:
    """Return an agent's old state without the facts about workloads that have become dependencies.

    If an agent named a server and now reaches it through a URL, the server's settings and Secrets are no
    longer facts. But they were not removed, and `Dependencies` compares them.
    """
    load_old, load_new = before.state.prepared, after.state.prepared
    unused = {document.ref for document in before.used} - {document.ref for document in after.used}
    if not (unused and load_old and load_new):
        return before.state
    labels, secrets = [], []
    for server in after.used:
        for hop in after.side.inventory.graph.route(server):
            if pod_template(hop) and with_default_namespace(hop, after.owner.namespace).ref in unused:
                labels += [f"{_title(hop)}: ", f"{hop.ref.kind} {hop.ref.namespace}/{hop.ref.name}: "]
                secrets += [f"Secret {used.name}," for used in list_references(hop) if used.kind == "Secret"]
    remaining = {fact.key for fact in load_new()} if secrets else set()

    def has_moved(fact: Fact) -> bool:
        if fact.topic == topics.CREDENTIAL:
            return fact.value.startswith(tuple(secrets)) and fact.key not in remaining
        return fact.topic == topics.SETTING and fact.name.startswith(tuple(labels))

    return replace(before.state, prepared=lambda: tuple(fact for fact in load_old() if not has_moved(fact)))


def compare_manifests(before: AgentVersion, after: AgentVersion) -> Iterator[Change]:
    """Compare an agent that does not compile, field by field. kagent may well run it."""
    prompts = {f"ConfigMap {name}" for name in _list_prompt_sources(after)}

    def content(document: Document) -> dict[str, Any]:
        return _read_content(document, is_prompt=_title(document) in prompts)

    old = {(document.ref.namespace, _title(document)): content(document) for document in before.used}
    for document in after.used:
        earlier = old.get((document.ref.namespace, _title(document)))
        if change := describe_edit(document, earlier, content(document)):
            yield replace(change, topic=topics.OTHER)


def _describe_removal(document: Document) -> Change:
    ref = document.ref
    # kagent's own ModelConfigs and EgressPolicies only give access, despite their names.
    can_restrict = ref.kind.endswith(_RESTRICTING_KINDS) and not ref.group.endswith("kagent.dev")
    # A ServiceAccount can keep its token out of Pods. The one that replaces it may not.
    if can_restrict or document.value.get("automountServiceAccountToken") is False:
        return unconfirmed(topics.DEPENDENCY, _title(document), ChangeKind.REMOVED)
    # A workload always has some account. Whether the new one is weaker shows in its roles.
    effect = Effect.NEUTRAL if ref.kind == "ServiceAccount" else Effect.NARROWS
    return Change(topics.DEPENDENCY, "", _title(document), ChangeKind.REMOVED, effect)


def describe_edit(document: Document, old: dict[str, Any] | None, new: dict[str, Any]) -> Change | None:
    """Classify the difference between two contents of an object, if any. `old` is None for a new object."""
    fields = list(compare_objects(old or {}, new))
    if not fields:
        return None
    # A short Secret could be guessed from its digest, so that is never shown.
    shown_old, shown_new = dict(old or {}), dict(new)
    has_new_values = shown_old.pop(_SECRET_DIGEST, None) != shown_new.pop(_SECRET_DIGEST, None)
    if document.ref.kind == "AgentPlugin":
        shown_old, shown_new = (
            hide_plugin_values(shown_old, shown_old),
            hide_plugin_values(shown_new, shown_old),
        )
    kind, patch = ChangeKind.between(old, new), yaml_diff(shown_old, shown_new)
    return Change(
        topics.DEPENDENCY,
        "",
        _title(document),
        kind,
        combine(field.effect for field in fields),
        patches=(replace(patch, kind=kind),) if patch.lines else (),
        note=NEW_VALUES_NOTE if old and has_new_values else "",
        detail=_name_fields(fields),
    )


def _name_fields(fields: Sequence[FieldChange]) -> str:
    """Name the first few changed fields, such as `image` or `env LOG_LEVEL`, the widening ones first."""
    names = []
    for field in sorted(fields, key=lambda field: field.effect is not Effect.WIDENS):
        # These last steps say less than their parents do.
        path = re.sub(r"\.(name|value|valueFrom\..*|key|limits|requests)$", "", field.path)
        # Keep only the last step. The name of an annotation or a file has dots of its own.
        name = re.sub(r"^(data\.|.*\b(annotations|labels)\.|.*\.)", "", path)
        if path != _SECRET_DIGEST:
            names.append(name.replace("[]", f" {redact_credentials(field.item, REDACTED)}"))
    return format_list(names, 4)


def _title(document: Document) -> str:
    return f"{document.ref.kind} {document.ref.name}"


def _read_content(
    document: Document, source: Source | None = None, *, is_prompt: bool = False
) -> dict[str, Any]:
    """Return the parts of an object that can affect an agent."""
    # Applying an object ignores its `status`, and `sops` changes whenever a file is encrypted again.
    content = _without_bookkeeping(
        {
            key: value
            for key, value in document.value.items()
            if key not in ("apiVersion", "kind", "metadata", "status", "sops")
        }
    )
    # Most labels matter only through selectors, whose results are compared. The labels of a Namespace can
    # admit its agents to a shared model or server.
    for block in ("annotations", "labels") if document.ref.kind == "Namespace" else ("annotations",):
        content |= _without_bookkeeping({block: get_field(document.value, "metadata", block)})
    # A deployer can be instructed to skip an object, which leaves the cluster's own version in force.
    if policy := apply_policy(document):
        content["applyPolicy"] = policy
    if is_prompt:
        content["prompt"] = content.pop("data", None)
    if source and document.ref.kind == "Secret":
        content[_SECRET_DIGEST] = source.digest_secret(document)
    # The message of an unknown Flux variable says where its value comes from.
    if isinstance(document.locator, BuildOrigin):
        unresolved = [
            message for field, message in document.locator.unresolved if get_field(document.value, *field)
        ]
        content |= {"variables": unresolved} if unresolved else {}
    return content


def _without_bookkeeping(value: dict[str, Any]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for key, part in value.items():
        if key in ("labels", "annotations") and isinstance(part, dict):
            kept = {name: text for name, text in part.items() if not _BOOKKEEPING.fullmatch(name)}
            result |= {key: kept} if kept else {}
        elif key in ("spec", "template", "metadata") and isinstance(part, dict):
            # Charts repeat them in the Pod template. Anywhere else, `labels` may be a selector or a setting.
            result[key] = _without_bookkeeping(part)
        elif part is not None:
            result[key] = part
    return result
