"""Decide whether to build a source, and say why. `-v` prints these reasons.

A source that is not built counts for nothing, so each rule errs towards building.
tests/review/inventory/test_laziness.py checks that building everything gives the same review.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from enum import StrEnum
from typing import Final

from kagent_review.inventory.blobs import Blob
from kagent_review.inventory.kinds.base import Source
from kagent_review.inventory.kinds.helm import HelmSource
from kagent_review.inventory.kinds.kustomize import KustomizeSource
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.links.routes import MESH_ROOT, may_be_same
from kagent_review.inventory.needs import ROLE_KINDS, Needs

_NAMESPACE_WIDE: Final = frozenset(("AuthorizationPolicy", "PeerAuthentication", "ExternalSecret"))
_SHARED_ROLE: Final = re.compile(rb"system:(serviceaccounts|authenticated)|aggregate-to")


class BuildReason(StrEnum):
    """Why a source was built."""

    ON_PATH = "it has an object on an agent's path"
    MENTIONS_KAGENT = "it mentions kagent"
    MISSING_OBJECT = "it may create an object that an agent refers to"
    LISTED = "it is listed in `spec.entrypoints`"
    ROUTES_REQUESTS = "its values route requests to kagent or a tool server"
    DEPLOYS_OTHERS = "it deploys other sources"
    CONSULTED = "it has an object that the risk rules read"
    VARIABLE_KIND = "a variable decides what kind of object it has"
    NAMES_TARGET = "a patch, template or variable names something on an agent's path"
    ROLE = "it may give a role to an account that an agent can use"
    NAMESPACE_WIDE = "it may have a policy or a Secret for an agent's namespace"
    PREREQUISITE = "a release needs its objects"
    OTHER_VERSION = "the other version builds it"
    CHANGED = "it has changed"


def reason_to_build(
    source: Source, needs: Needs, twin: Source | None, is_changed: Callable[[Source], bool]
) -> BuildReason | None:
    """Return why a source must be built, or None if it cannot affect any agent that is known so far.

    Args:
        source: A source that has not been tried.
        needs: What the known agents refer to.
        twin: The same source in the other version, if it was tried there.
        is_changed: Returns whether a source differs between the versions.
    """
    if reason := reason_to_matter(source, needs):
        return reason
    if not needs.consulted.isdisjoint(source.objects):
        return BuildReason.CONSULTED
    if source.deploys_others():
        return BuildReason.DEPLOYS_OTHERS
    if isinstance(source, KustomizeSource) and (reason := _check_kustomization(source, needs)):
        return reason
    if isinstance(source, HelmSource) and not source.is_remote and (reason := _check_chart(source, needs)):
        return reason
    # A patch or a variable can turn anything into an agent. But an edit alone does not justify a download.
    if not source.is_remote and is_changed(source):
        return BuildReason.CHANGED
    # If only one version built a source, its objects would seem to be added or removed.
    return BuildReason.OTHER_VERSION if twin else None


def reason_to_matter(source: Source, needs: Needs) -> BuildReason | None:
    """Return why a source may define an agent, or something that one refers to. Its gaps then count."""
    if not needs.reached.isdisjoint(source.objects):
        return BuildReason.ON_PATH
    if isinstance(source, KustomizeSource):
        if source.mentions_kagent:
            return BuildReason.MENTIONS_KAGENT
        if any(name <= source.name_parts for name in needs.names):
            return BuildReason.MISSING_OBJECT
    elif isinstance(source, HelmSource):
        return _reason_for_release(source, needs)
    return None


def _reason_for_release(source: HelmSource, needs: Needs) -> BuildReason | None:
    if source.is_remote and source.definition is None:
        return BuildReason.LISTED
    # Many values mention kagent, such as those of a dashboard, and a download needs more than that.
    if source.deploys_agents if source.is_remote else source.mentions_kagent:
        return BuildReason.MENTIONS_KAGENT
    if source.label in needs.releases:
        return BuildReason.MISSING_OBJECT
    if source.is_remote and source.list_routed_services(needs):
        return BuildReason.ROUTES_REQUESTS
    return BuildReason.ROLE if source.hides_target(needs.targets) else None


def _check_kustomization(source: KustomizeSource, needs: Needs) -> BuildReason | None:
    """Return why the built objects may be on an agent's path, although the written ones are not."""
    values = source.context.blobs.scan(source.read_variables())
    if values.mentions_kagent:
        return BuildReason.MENTIONS_KAGENT
    if any(text.has_variable_kind for text in source.texts):
        return BuildReason.VARIABLE_KIND
    edited = _list_names([values, *source.edits])
    if not needs.targets.isdisjoint(edited):
        return BuildReason.NAMES_TARGET
    # A name such as `${APP}-mcp` has one part in the manifest, and another in a variable.
    for before, after in {part for text in source.texts for part in text.partial_names}:
        if any(f"{before}{name}{after}" in needs.targets for name in edited):
            return BuildReason.NAMES_TARGET
    names = _list_names([values, *source.texts])
    is_near = names & (needs.namespaces | needs.targets)
    if (
        needs.reached
        and names & ROLE_KINDS
        and (is_near or any(text.has_shared_role for text in (values, *source.texts)))
    ):
        return BuildReason.ROLE
    return None


def _list_names(texts: Iterable[Blob]) -> set[str]:
    return set().union(*(text.names for text in texts))


def _check_chart(source: HelmSource, needs: Needs) -> BuildReason | None:
    """Return why a local chart may print something on an agent's path. Templates have only words to go by."""
    names = source.names
    if any(name in names or name.startswith(f"{source.release.name}-") for name in needs.targets):
        return BuildReason.NAMES_TARGET
    if not needs.reached:
        return None
    # These act on the Pods and Secrets of a namespace, without naming any Service or account.
    if names & _NAMESPACE_WIDE and {source.release.namespace, *names} & {MESH_ROOT, *needs.namespaces}:
        return BuildReason.NAMESPACE_WIDE
    if source.has_archive:
        return BuildReason.ROLE
    if not names & ROLE_KINDS:
        return None
    # A binding's subject is in the release's namespace, in one that the chart names, or in all of them.
    namespace = source.release.namespace or "${"
    is_near = "${" in namespace or not needs.namespaces.isdisjoint((namespace, *names))
    is_shared = any(_SHARED_ROLE.search(text.data) for text in source.texts)
    return BuildReason.ROLE if is_near or is_shared else None


def concerns_agents(source: Source, needs: Needs) -> bool:
    """Return whether a source mentions kagent, or has or names something on an agent's path."""
    # Every operator adds rules to the built-in roles.
    if any(found in needs.reached and found.ref.kind != "ClusterRole" for found in source.objects):
        return True

    def has_mention(text: Blob) -> bool:
        return text.mentions_kagent or not text.names.isdisjoint(needs.targets)

    texts = [source.context.blobs.scan(source.identity[1].encode(errors="replace")), *source.texts[1:]]
    # A comment must not change access.
    return any(has_mention(text) and has_mention(text.without_comments) for text in texts)


def find_server_releases(sources: Iterable[Source], graph: ObjectGraph) -> Iterator[str]:
    """Yield the labels of the releases that may provide the Services at which MCP routes end."""
    releases = [source for source in sources if isinstance(source, HelmSource)]
    for namespace, name in graph.dead_ends:
        named, neighbors = [], []
        for source in releases:
            # A chart that nothing installs could go into any namespace.
            if source.definition and not may_be_same(source.release.namespace, namespace):
                continue
            if source.may_name(name) and not source.is_built:
                named.append(source.label)
            if source.definition and source.release.namespace == namespace:
                neighbors.append(source.label)
        # A namespace can have dozens of releases, so its others are tried only if no name fits.
        yield from named or neighbors
