"""Reduce the `spec` of a Flux or Argo CD object to a form that the rule `source` can compare.

Almost any field can change what reaches a cluster, and each release of those tools adds more. So every field
counts, unless it is listed here as harmless. See docs/reference/risk.md#source.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator
from typing import Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import get_field
from kagent_review.access.grants import digest
from kagent_review.access.rules.common import name_repository
from kagent_review.access.steps import freeze

_HARMLESS: Final = (
    # Flux: when it syncs, and what it waits for.
    ("interval",),
    ("retryInterval",),
    ("timeout",),
    ("dependsOn",),
    ("wait",),
    ("healthChecks",),
    ("healthCheckExprs",),
    # Argo CD: how it retries, and what it displays.
    ("syncPolicy", "retry"),
    ("revisionHistoryLimit",),
    ("info",),
    # These are harmless only when they are turned on, so `list_safeguards` watches them.
    ("prune",),
    ("syncPolicy", "automated"),
)
_TEMPLATE: Final = ("template", "spec")
"""Where an ApplicationSet has the `spec` of its Applications."""
_OWN_CLUSTER: Final = (
    (("destination", "server"), "https://kubernetes.default.svc"),
    (("destination", "name"), "in-cluster"),
)


def digest_spec(deployer: Document, directory: str) -> str:
    """Return a digest of all fields of a deployer's `spec` that are not known to be harmless.

    Paths are taken relative to `directory`, so that a project can move together with its output.
    """
    fields = set()
    for at, value in _walk_values(deployer.value.get("spec"), ()):
        field = at[2:] if at[:2] == _TEMPLATE else at
        if any(field[: len(harmless)] == harmless for harmless in _HARMLESS):
            continue
        is_default_branch = field[-1:] in (("targetRevision",), ("revision",)) and value in ("HEAD", "main")
        if not is_default_branch and (field, value) not in _OWN_CLUSTER:
            fields.add((at, freeze(_normalize(field, value, directory))))
    return digest(frozenset(fields))


def list_safeguards(deployer: Document) -> set[str]:
    """Return the switches that are on and keep a cluster equal to Git, such as `prune`."""
    spec = get_field(deployer.value, "spec", *_TEMPLATE) or deployer.value.get("spec")
    safeguards = {"prune"} if get_field(spec, "prune") is True else set()
    automated = get_field(spec, "syncPolicy", "automated")
    if isinstance(automated, dict) and automated.get("enabled") is not False:
        safeguards.add("automated")
        safeguards.update(name for name in ("prune", "selfHeal", "allowEmpty") if automated.get(name) is True)
    return safeguards


def _normalize(field: FieldPath, value: object, directory: str) -> object:
    """Give one form to the spellings of a repository or a path, such as `./rendered/` and `rendered`."""
    if not isinstance(value, str) or value.startswith("{{"):
        return value
    if field[-1:] == ("repoURL",):
        return name_repository(value)
    if field[-1:] == ("path",):
        return posixpath.relpath(f"/{value}", f"/{directory}")
    return value


def _walk_values(value: object, at: FieldPath) -> Iterator[tuple[FieldPath, object]]:
    """Yield every scalar with its path. An empty mapping counts too, because `plugin: {}` has an effect."""
    if isinstance(value, dict) and value:
        for key, item in value.items():
            yield from _walk_values(item, (*at, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _walk_values(item, (*at, index))
    elif value is not None:
        yield at, value
