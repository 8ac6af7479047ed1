"""The rule `source`, which fails if an edit changes what syncs or serves a project's output.

We read the manifests as they are written, and build nothing. Every field counts unless it is listed as
harmless. A deployer that a chart generates is not seen, and needs a code owner.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.formats.document import Document
from kagent_render.common.values import fingerprint
from kagent_render.manifests.config import output_path
from kagent_render.manifests.objects import get_field, walk_fields, walk_strings
from kagent_render.manifests.paths import parent_paths
from kagent_render.review.changes import ChangeKind, Patch
from kagent_render.review.model import Finding
from kagent_render.review.sides.side import Side
from kagent_render.review.textdiff import unified_diff
from kagent_render.sources.files.checkout import Checkout, is_kustomization, is_within, resolve_path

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
    ("replicas",),  # of kagent-apply
    # These are harmless only when they are turned on, so `list_safeguards` watches them.
    ("prune",),
    ("syncPolicy", "automated"),
)
_TEMPLATE: Final = ("template", "spec")
"""Where an ApplicationSet has the `spec` of its Applications."""


_DEPLOYER: Final = re.compile(rb"argoproj\.io|fluxcd\.io")
_SERVER: Final = re.compile(rb"(name|image)\W*: *\S*kagent-apply|KAGENT_APPLY_|apply\.kagent\.dev")


def compare_deployers(base: Side, head: Side) -> Iterator[Finding]:
    """Yield a finding for each deployer or server that is new, edited or gone."""
    old, new = dict(_list_watched(base)), dict(_list_watched(head))
    weakened = {
        key for key in old.keys() & new.keys() if list_safeguards(old[key]) - list_safeguards(new[key])
    }
    for key in sorted(old.keys() ^ new.keys() | weakened):
        path = (new.get(key) or old[key]).path
        before, after = ((side.files.read(path) or b"").decode(errors="replace") for side in (base, head))
        patch = Patch("", ChangeKind.CHANGED, unified_diff(before, after, is_prose=False))
        yield Finding(
            "source", "this changes what syncs or serves the agents", path, 1, key, patches=(patch,)
        )


def _list_watched(side: Side) -> Iterator[tuple[str, Document]]:
    """Yield the servers, the deployers that reach them or an output, and then the deployers of those."""
    checkout = Checkout(side.files.reader)
    configs = {
        path: project.opened.config for path, project in side.projects.items() if project.opened.config
    }
    targets = [output_path(path, config.output) for path, config in configs.items()]
    outputs, candidates = tuple(f"{path}/" for path in targets), []
    for project in side.projects.values():
        if not project.opened.is_rendered:  # kagent's controller reads the manifests.
            targets += {project.opened.checkout.to_repository(found.path) for found in project.documents}
    overlays, first_file = [], len(targets)
    for path in side.files.entries(""):
        if path.endswith((".yaml", ".yml", ".json")) and not path.startswith(outputs):
            text = checkout.peek(path)
            overlays += checkout.documents(path) if is_kustomization(path) else ()
            if _SERVER.search(text):
                targets.append(path)
                yield from (
                    (_identify(found) if "spec" in found.value else fingerprint(found.value), found)
                    for found in checkout.documents(path)
                )
            elif _DEPLOYER.search(text):
                candidates += checkout.documents(path)
    ends = {document: list(_follow(document, checkout)) for document in candidates}
    for target in targets:  # The list grows as we find deployers.
        for deployer in [found for found in ends if any(_reaches(end, target) for end in ends[found])]:
            targets.append(deployer.path)
            yield (
                _identify(deployer) + fingerprint([end for end in ends.pop(deployer) if ":" in end]),
                deployer,
            )
            source = tuple(get_field(deployer.value, "spec", "sourceRef", key) for key in ("kind", "name"))
            yield from (
                (_identify(each), each) for each in candidates if (each.ref.kind, each.ref.name) == source
            )
    # An overlay can rewrite a deployer or a server that it includes.
    for overlay in overlays:
        edits = {
            key: value
            for key, value in overlay.value.items()
            if key not in ("apiVersion", "kind", "resources")
        }
        if edits and not set(_follow(overlay, checkout)).isdisjoint(targets[first_file:]):
            files = (resolve_path(posixpath.dirname(overlay.path), name) for name in walk_strings(edits))
            patches = [checkout.peek(file) for file in files if file and "\n" not in file]
            yield fingerprint([edits, patches]), overlay


def _follow(deployer: Document, checkout: Checkout) -> Iterator[str]:
    """Yield the paths, patterns and URLs at which the kustomizations of a deployer end."""
    paths = [text for at, text in walk_fields(deployer.value.get("spec")) if at[-1:] == ("path",)]
    paths += [posixpath.dirname(deployer.path)] * is_kustomization(deployer.path)
    paths = paths or ["."] * (deployer.ref.group == "kustomize.toolkit.fluxcd.io")
    seen = [posixpath.normpath("/" + re.sub(r"{{.*?}}|\$\{.*?}", "*", path)).lstrip("/") for path in paths]
    for path in seen:
        if ":" in path or not (file := checkout.find_kustomization(path)):
            yield path
            continue
        yield file
        for found in checkout.documents(file):
            for entry in walk_strings([found.value.get(key) for key in ("resources", "bases", "components")]):
                seen += {entry if ":" in entry else resolve_path(path, entry) or entry}.difference(seen)


def _reaches(end: str, target: str) -> bool:
    matches = end != "*" and any(fnmatchcase(path, end) for path in (target, *parent_paths(target)))
    return matches or is_within(end, target) or is_within(target, end)


def _identify(deployer: Document) -> str:
    fields = []
    for at, value in _walk_values(deployer.value.get("spec"), ()):
        field = at[2:] if at[:2] == _TEMPLATE else at
        if not any(field[: len(harmless)] == harmless for harmless in _HARMLESS):
            fields.append(fingerprint((at, value)))
    return fingerprint(sorted(fields))


def list_safeguards(deployer: Document) -> set[str]:
    """Return the switches that are on and keep a cluster equal to Git, such as `prune`."""
    spec = get_field(deployer.value, "spec", *_TEMPLATE) or deployer.value.get("spec")
    safeguards = {"prune"} if get_field(spec, "prune") is True else set()
    automated = get_field(spec, "syncPolicy", "automated")
    if isinstance(automated, dict) and automated.get("enabled") is not False:
        safeguards.add("automated")
        safeguards.update(name for name in ("prune", "selfHeal", "allowEmpty") if automated.get(name) is True)
    return safeguards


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
