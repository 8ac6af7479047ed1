"""Report each edit of what deploys the output, the locked objects or kagent-apply.

Whoever points an Argo CD Application at another branch replaces every agent, and changes no lock. We watch:

- kagent-apply's workload, its ConfigMaps and its access policy;
- each deployer that applies the output, a locked manifest, kagent-apply or another such deployer;
- such a deployer's Flux source and its Argo CD override files;
- the entries of kustomizations that include or modify any of these.

We do not judge what an edit means. Each object is compared as it is written, and any difference counts unless
it is listed as harmless below. A deployer that a chart generates is not seen, and needs a code owner.
"""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.common.values import group_by
from kagent_render.manifests.objects import (
    get_field,
    image_repository,
    walk_fields,
    walk_keys_and_strings,
    walk_strings,
)
from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.review.changes import ChangeKind, Patch
from kagent_render.review.locks.risks import Rule
from kagent_render.review.model import Finding
from kagent_render.review.outside.includes import Includes, is_deployer
from kagent_render.review.outside.repository import RepositoryChange, list_applied_manifests, list_outputs
from kagent_render.review.sides.side import Side
from kagent_render.review.textdiff import unified_diff
from kagent_render.sources.builds.overlays import INCLUDE_FIELDS, Kustomizations
from kagent_render.sources.files.checkout import is_kustomization, resolve_path

_HARMLESS_FIELDS: Final = (
    # Flux: when it syncs, and what it waits for.
    *("interval", "retryInterval", "timeout", "dependsOn", "wait", "healthChecks", "healthCheckExprs"),
    # Argo CD: how it retries, and what it displays.
    *("syncPolicy.retry", "revisionHistoryLimit", "info"),
    # kagent-apply: how large it is.
    *("replicas", "containers.resources"),
    # These are harmless only when they are turned on, so `_list_safeguards` watches them.
    *("prune", "syncPolicy.automated"),
)
"""Fields of a `spec`, or of `spec.template.spec` in an ApplicationSet or a workload."""

_TOOL_KEY: Final = re.compile(r"(argocd[\w-]*\.argoproj\.io|[\w.]*fluxcd\.io)/")
"""Matches the annotations and labels that instruct a tool, such as `argocd.argoproj.io/skip-reconcile`."""

_SERVER_NAME: Final = re.compile(r"kagent-apply|KAGENT_APPLY_|apply\.kagent\.dev")
_SERVER_KINDS: Final = ("Deployment", "StatefulSet", "DaemonSet", "Rollout", "Pod")
_REMOTE_BASE: Final = re.compile(r"\w+://|git@|git::|github\.com[/:]")


class _Key(NamedTuple):
    """Identifies an object across versions. `title` is empty for a file that has no named object."""

    file: str
    title: str = ""


class _Watched(NamedTuple):
    """An object as we compare it. `safeguards` may be gained but not lost, and `content` must stay equal."""

    content: Any
    safeguards: frozenset[str] = frozenset()
    line: int = 1

    def is_kept_by(self, new: _Watched) -> bool:
        return bool(self.content == new.content) and self.safeguards <= new.safeguards


def compare_deployers(change: RepositoryChange) -> Iterator[Finding]:
    """Yield a finding for each watched object that is added, edited or removed."""
    if not change.paths or not change.delivery_files:
        return
    outputs, manifests = set(), set[str]()
    for side in (change.base, change.head):
        for path, output in list_outputs(side).items():
            outputs.add(output)
            manifests.update(file for file, _ in list_applied_manifests(side.projects[path]))
    base = _Delivery(change, change.base, outputs, manifests)
    head = _Delivery(change, change.head, outputs, manifests)
    yield from _compare_watched(base, head)


def _compare_watched(base: _Delivery, head: _Delivery) -> Iterator[Finding]:
    # What either version watches is read from both, since an edit can point a deployer away from the agents.
    keys = base.list_watched() | head.list_watched()
    # A new object with the name of a watched one replaces that in the cluster, wherever it points.
    keys |= head.list_namesakes(keys) - base.list_namesakes(keys)
    versions = {key: (base.read(key), head.read(key)) for key in sorted(keys)}
    added = {key: new for key, (old, new) in versions.items() if new and not old}
    for key, (old, new) in versions.items():
        if old and new:
            if not old.is_kept_by(new):
                yield _report(key, old, new)
        elif old:
            # An object may get another name or file. An override file or a patch works only where it is.
            twins = [other for other in added if key.title and old.is_kept_by(added[other])]
            # It must not end up in a file that nothing applies, such as in an archive.
            if twins and (head.is_applied(twins[0].file) or not base.is_applied(key.file)):
                del added[twins[0]]
            else:
                yield _report(key, old, None)
    for key, new in added.items():
        yield _report(key, None, new)


def _report(key: _Key, old: _Watched | None, new: _Watched | None) -> Finding:
    before, after = _format(old), _format(new)
    kind = ChangeKind.between(old, new) if key.title else ChangeKind.CHANGED
    message = f"{key.title or 'this file'} is {kind}, and it decides how the agents are deployed or served"
    patch = Patch("", kind, unified_diff(before, after, is_prose=False))
    return Finding(
        Rule.SOURCE, message, key.file, new.line if new else 1, (key.title, after), patches=(patch,)
    )


def _format(watched: _Watched | None) -> str:
    if watched is None:
        return ""
    parts = json.loads(json.dumps(watched.content, sort_keys=True))
    text = "---\n".join(part if isinstance(part, str) else dump_yaml(part) for part in parts)
    return text + "".join(f"{name}: true\n" for name in sorted(watched.safeguards))


class _Delivery:
    """The objects that deploy or serve the `outputs` and the `manifests` in one version of a repository."""

    def __init__(self, change: RepositoryChange, side: Side, outputs: set[str], manifests: set[str]) -> None:
        self._files, self._checkout = side.files, side.files.checkout
        self._outputs = outputs
        self._includes = Includes(side.files, outputs)
        self._kustomizations = Kustomizations(side.files.reader, change.delivery_files)
        self._documents: list[Document] = []
        for path in change.delivery_files:
            if not is_kustomization(path):
                self._documents += self._checkout.documents(path)

        servers = list(filter(_configures_server, self._documents))
        self._config_maps = _list_config_map_names(servers)
        if self._config_maps:
            servers += self._find_config_maps(change.paths)
        self._targets = outputs | manifests | {server.path for server in servers}
        # A kustomization may take kagent-apply from a remote base, so that no file here has its workload.
        for path in self._kustomizations.paths:
            if any(_mentions_server(document.value) for document in self._checkout.documents(path)):
                self._targets.add(path)
        self._objects = group_by([*servers, *self._find_deployers()], lambda document: document.path)
        overlays = self._kustomizations.list_overlays(self._objects) if self._objects else ()
        self._modifying_fields = {(overlay.path, overlay.field) for overlay in overlays}

    def list_watched(self) -> set[_Key]:
        """Return the objects and the files to compare."""
        keys, files = set[_Key](), set[str | None]()
        for documents in self._objects.values():
            keys.update(map(_make_key, documents))
            for deployer in filter(is_deployer, documents):
                files.update(self._list_overrides(deployer))
        for path in self._kustomizations.paths:
            for field, entries in self._select_entries(path).items():
                keys.add(_Key(path))
                # A patch or a generator names files. A generator may write `KEY=FILE`.
                if field not in INCLUDE_FIELDS:
                    for text in walk_strings(entries):
                        files.add(resolve_path(posixpath.dirname(path), text.rpartition("=")[2]))
        for path in self._add_link_targets(filter(None, files)):
            keys.update([_make_key(document) for document in self._checkout.documents(path)] or [_Key(path)])
        return keys

    def list_namesakes(self, keys: set[_Key]) -> set[_Key]:
        """Return the objects in any file that have the kind and the name of one of `keys`."""
        titles = {key.title for key in keys if key.title}
        return {key for key in map(_make_key, self._documents) if key.title in titles}

    def is_applied(self, file: str) -> bool:
        """Return whether a deployer in the repository applies a file."""
        deployers = filter(is_deployer, self._documents)
        return any(file in self._includes.follow_deployer(deployer) for deployer in deployers)

    def read(self, key: _Key) -> _Watched | None:
        """Return the parts of an object or a file that count, or None if this version has none."""
        if key.file not in self._files.paths:
            return None
        if is_kustomization(key.file):
            entries = self._select_entries(key.file)
            return _Watched([entries]) if entries else None
        if self._files.read(key.file) is None:  # It is a link, or too large to read.
            _, target_or_digest = self._files.identify(key.file)
            return _Watched([f"{target_or_digest}\n"])
        in_file = self._checkout.documents(key.file)
        if not in_file and not key.title:  # It is a JSON patch, or a file of variables.
            return _Watched([self._checkout.peek(key.file).decode(errors="backslashreplace")])
        # If a file defines an object twice, either copy may be the one that is applied.
        copies = [document for document in in_file if _make_key(document) == key]
        if not copies:
            return None
        safeguards = frozenset.intersection(*map(_list_safeguards, copies))
        return _Watched(list(map(self._read_object, copies)), safeguards, copies[0].position(("kind",)).line)

    def _add_link_targets(self, paths: Iterable[str]) -> set[str]:
        """Return the files that `paths` lead to, which a deployer reads, and the links on the way there."""
        found = set[str]()
        for path in paths:
            for step in (path, *self._checkout.trace_links(path)):
                found.add(self._checkout.find_link(step) or step)
        return found & self._files.paths

    def _find_config_maps(self, changed: list[str]) -> Iterator[Document]:
        """Yield the ConfigMaps in the changed files that kagent-apply reads. They may have any name."""
        for path in changed:
            if path.endswith(MANIFEST_SUFFIXES):
                for document in self._checkout.documents(path):
                    if document.ref.kind == "ConfigMap" and document.ref.name in self._config_maps:
                        yield document

    def _find_deployers(self) -> Iterator[Document]:
        """Yield the deployers of the targets with their sources, and then theirs, as in an "app of apps"."""
        deployers = filter(is_deployer, self._documents)
        remaining = {deployer: self._includes.follow_deployer(deployer) for deployer in deployers}
        targets = set(self._targets)
        while found := [deployer for deployer, applied in remaining.items() if applied & targets]:
            for deployer in found:
                del remaining[deployer]
                for document in (deployer, *self._find_sources(deployer)):
                    targets.add(document.path)
                    yield document

    def _find_sources(self, deployer: Document) -> Iterator[Document]:
        """Yield the Flux sources that a deployer may mean. An overlay can change their namespaces."""
        spec = get_field(deployer.value, "spec", "chart", "spec") or deployer.value.get("spec")
        reference = as_mapping(get_field(spec, "sourceRef"))
        for document in self._documents:
            if (document.ref.kind, document.ref.name) == (reference.get("kind"), reference.get("name")):
                yield document

    def _list_overrides(self, deployer: Document) -> list[str]:
        """Return the files, such as `.argocd-source-APP.yaml`, that Argo CD may merge into a source."""
        if deployer.ref.group != "argoproj.io":
            return []
        directories = self._includes.list_directories(deployer)
        prefixes = tuple(posixpath.join(directory, ".argocd-source") for directory in directories)
        return [path for path in self._files.paths if path.startswith(prefixes)]

    def _read_object(self, document: Document) -> dict[str, Any]:
        content = {key: value for key, value in document.value.items() if key != "apiVersion"}
        if "spec" in content:
            content["spec"] = _drop_harmless(content["spec"], "")
        metadata = {"namespace": document.ref.namespace}
        # Other objects are referred to by name. A deployer's name only selects its override file.
        if not is_deployer(document) or self._list_overrides(document):
            metadata["name"] = document.ref.name
        for block in ("annotations", "labels"):
            for key, value in as_mapping(get_field(document.value, "metadata", block)).items():
                if _TOOL_KEY.match(key):
                    metadata[f"{block}[{key}]"] = value
        content["metadata"] = {key: value for key, value in metadata.items() if value is not None}
        # An overlay in between can swap production's output for staging's.
        if is_deployer(document) and (outputs := self._includes.follow_deployer(document) & self._outputs):
            content["(output that it applies)"] = sorted(outputs)
        return content

    def _select_entries(self, path: str) -> dict[str, list[Any]]:
        """Return the entries of a kustomization that concern a watched object, by field."""
        selected: dict[str, list[Any]] = {}
        for document in self._checkout.documents(path):
            for field, value in document.value.items():
                entries = value if isinstance(value, list) else [value]
                for entry in entries:
                    if self._is_watched_entry(path, field, entry):
                        selected.setdefault(field, []).append(
                            _drop_version(entry) if field == "images" else entry
                        )
        return selected

    def _is_watched_entry(self, path: str, field: str, entry: object) -> bool:
        if field in INCLUDE_FIELDS:
            # Another repository can add anything to what is deployed with the agents.
            if _REMOTE_BASE.match(str(entry)):
                return not self._includes.follow([path]).isdisjoint(self._targets)
            included = resolve_path(posixpath.dirname(path), str(entry))
            return included is not None and not self._includes.follow([included]).isdisjoint(self._objects)
        if field == "replicas" or (field == "images" and not get_field(entry, "newName")):
            return False
        # A finding would print the content of a Secret. Like any Secret, it is only listed as uncovered.
        if field == "secretGenerator":
            return False
        if field == "configMapGenerator" and str(get_field(entry, "name")) in self._config_maps:
            return True
        return (path, field) in self._modifying_fields or _mentions_server(entry)


def _make_key(document: Document) -> _Key:
    name = "/".join(filter(None, [document.ref.namespace, document.ref.name]))
    return _Key(document.path, f"{document.ref.kind} `{name}`" if name else "")


def _mentions_server(value: object) -> bool:
    return any(map(_SERVER_NAME.search, walk_keys_and_strings(value)))


def _configures_server(document: Document) -> bool:
    """Recognize kagent-apply, whose image users build and name themselves, by any of its usual signs."""
    if document.ref.kind == "ConfigMap":
        # A prompt or a dashboard may mention the server, so the text of a value is not enough.
        data = as_mapping(document.value.get("data"))
        has_policy = any("apply.kagent.dev/" in text for text in walk_strings(data))
        return has_policy or _mentions_server([document.ref.name, *data])
    if document.ref.kind in _SERVER_KINDS:
        # A client has the server's address in a value, which is no sign.
        signs = [
            text for field, text in walk_fields(document.value) if {"name", "image", "command"} & {*field}
        ]
        return _mentions_server(signs)
    return document.ref.group == "apply.kagent.dev"


def _list_config_map_names(servers: list[Document]) -> set[str]:
    names = set()
    for server in servers:
        for field, text in walk_fields(server.value):
            if field[-2:] in (("configMap", "name"), ("configMapRef", "name"), ("configMapKeyRef", "name")):
                names.add(text)
    return names


def _drop_harmless(value: Any, field: str) -> Any:
    """Return the value at `field` of a `spec`, without its harmless fields and kagent-apply's version."""
    if isinstance(value, list):
        return [_drop_harmless(item, field) for item in value]
    if not isinstance(value, dict):
        is_server_image = field in ("containers.image", "initContainers.image") and _mentions_server(value)
        return image_repository(value) if is_server_image else value
    kept = {}
    for key, item in value.items():
        name = f"{field}.{key}".removeprefix(".").removeprefix("template.spec.")
        if name not in _HARMLESS_FIELDS:
            kept[key] = _drop_harmless(item, name)
    # Other empty mappings stay, because `plugin: {}` has an effect.
    if not kept.get("syncPolicy"):
        kept.pop("syncPolicy", None)
    return kept


def _drop_version(image: object) -> dict[str, Any]:
    """Return an entry of a kustomization's `images` without its tag and digest."""
    return {key: value for key, value in as_mapping(image).items() if key not in ("newTag", "digest")}


def _list_safeguards(deployer: Document) -> frozenset[str]:
    """Return the switches that are on and keep a cluster equal to Git, so that a removed agent stops."""
    spec = get_field(deployer.value, "spec", "template", "spec") or deployer.value.get("spec")
    safeguards = {"prune"} if get_field(spec, "prune") is True else set()
    automated = get_field(spec, "syncPolicy", "automated")
    if isinstance(automated, dict) and automated.get("enabled") is not False:
        safeguards.add("syncPolicy.automated")
        for name in ("prune", "selfHeal", "allowEmpty"):
            if automated.get(name) is True:
                safeguards.add(f"syncPolicy.automated.{name}")
    return frozenset(safeguards)
