"""Finds the input documents of a root: which files are sources, and which objects in them are ours.

Which files kustomize uses as patches, so that they are not taken for whole objects.
"""

from __future__ import annotations

import posixpath
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from kagent_render.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.fs import STANDARD_INPUT, Listing, Reader, ReadError
from kagent_render.source.config import CONFIG_FILE, RenderConfig, roots_among
from kagent_render.source.globs import compile_filter
from kagent_render.source.objects import SUPPORTING_KINDS, read_objects

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from kagent_render.formats.document import Document

    CacheLookup = Callable[[Mapping[str, bytes]], Mapping[str, Sequence[Document]]]
    """Gives the objects of those files that are known, by path."""

IN_USE_DIRECTORY: Final = ".kagent/in-use"
"""Where `kagent-apply` notes which ActorTemplates instances still need."""

_MAX_SCAN_BYTES: Final = 256 * 1024 * 1024
"""Bytes up to which a file is searched for our groups; the YAML reader's own bound is lower."""

_PRIMARY_GROUPS: Final = (b"kagent.dev", b"kubeagents.x-k8s.io")  # the first is within `render.kagent.dev`
_SUPPORTING_WORDS: Final = (b"ConfigMap", b"Secret", b"List")
_BATCH_FILES: Final = 500
_BATCH_BYTES: Final = 4 * 1024 * 1024

_KUSTOMIZATION_NAMES: Final = frozenset(("kustomization.yaml", "kustomization.yml", "Kustomization"))


@dataclass(frozen=True, slots=True)
class Sources:
    """The input of one root in source order, and what could not be read as input."""

    documents: tuple[Document, ...]
    diagnostics: tuple[Diagnostic, ...]


def discover_sources(
    reader: Reader, config: RenderConfig, lookup_cached: CacheLookup = lambda _: {}
) -> Sources:
    """Every input document of the root that `reader` starts at; files that `recall` knows are not parsed."""
    listing = list_source_files(reader, config)
    documents: list[Document] = []
    diagnostics = [_describe_unreadable(error, Severity.WARNING) for error in listing.unreadable]
    for batch in _read_batches(reader, listing.paths):
        candidates = {
            path: data for path, data in batch if isinstance(data, bytes) and _may_contain_input(data)
        }
        cached = lookup_cached(candidates)
        for path, data in batch:
            if isinstance(data, ReadError):
                diagnostics.append(_describe_unreadable(data, Severity.ERROR))
            elif path in cached:
                documents += cached[path]
            elif path in candidates:
                found, errors = _parse(path, data)
                documents += found
                diagnostics += errors
    return Sources(tuple(documents), tuple(diagnostics))


def contains_primary_object(path: str, data: bytes) -> bool:
    """Whether a file has an object of our groups, or names one of them and does not parse."""
    if not _mentions_primary_group(data):
        return False
    try:
        return any(
            (found.ref.group, found.ref.kind) not in SUPPORTING_KINDS for found in read_objects(path, data)
        )
    except YAMLInvalidError:
        return True


def list_source_files(reader: Reader, config: RenderConfig) -> Listing:
    """The files that are sources, in byte order of their paths, and what the search could not read."""
    listing = reader.files(without=(config.output,))
    nested = tuple(f"{root}/" for root in roots_among(listing.paths) if root)
    in_root = [path for path in listing.paths if not path.startswith(nested)]
    patches = find_patch_files(reader, in_root)
    path_filter = compile_filter(config.sources)
    paths = [
        path
        for path in in_root
        if path == STANDARD_INPUT
        or (
            path_filter.matches(path)
            and path != CONFIG_FILE
            and path not in patches
            and not is_kustomization(path)
        )
    ]
    in_use = reader.files(IN_USE_DIRECTORY)
    paths += [path for path in in_use.paths if path.endswith((".yaml", ".yml"))]
    return Listing(tuple(sorted(paths)), listing.unreadable + in_use.unreadable)


def _read_batches(reader: Reader, paths: Iterable[str]) -> Iterator[list[tuple[str, bytes | ReadError]]]:
    """The files' bytes, several at once but never many, each with its path."""
    batch: list[tuple[str, bytes | ReadError]] = []
    size = 0
    for path in paths:
        content = _read(reader, path)
        batch.append((path, content))
        size += len(content) if isinstance(content, bytes) else 0
        if len(batch) == _BATCH_FILES or size > _BATCH_BYTES:
            yield batch
            batch, size = [], 0
    yield batch


def _read(reader: Reader, path: str) -> bytes | ReadError:
    try:
        return reader.read(path, _MAX_SCAN_BYTES)
    except ReadError as error:
        return error


def _mentions_primary_group(data: bytes) -> bool:
    return any(group in data for group in _PRIMARY_GROUPS)


def _may_contain_input(data: bytes) -> bool:
    return _mentions_primary_group(data) or any(word in data for word in _SUPPORTING_WORDS)


def _parse(path: str, data: bytes) -> tuple[list[Document], list[Diagnostic]]:
    try:
        return read_objects(path, data), []
    except YAMLInvalidError as error:
        return [], [_describe_invalid_yaml(path, error, primary=_mentions_primary_group(data), data=data)]


def _describe_unreadable(error: ReadError, severity: Severity) -> Diagnostic:
    return Diagnostic(
        Reason.SOURCE_UNREADABLE,
        str(error),
        severity=severity,
        hint="correct that, or exclude it in `spec.sources`",
        source=SourcePosition(error.path, 1, 1),
    )


def _describe_invalid_yaml(path: str, error: YAMLInvalidError, *, primary: bool, data: bytes) -> Diagnostic:
    """An error where the file is ours; a warning where only another program may understand it."""
    position = SourcePosition(path, error.line, error.column)
    sensitive = b"Secret" in data
    if b"{{" in data:
        chart = path.partition("/templates/")[0]
        pattern = f"!{chart}/**" if chart != path else f"!{path}"
        hint: str | None = f'it looks like a Helm template: add `- "{pattern}"` to `spec.sources`'
    else:
        hint = error.hint
    if primary:
        return Diagnostic(
            Reason.YAML_INVALID,
            error.message,
            hint=hint or "correct the file, or exclude it in `spec.sources`",
            source=position,
            sensitive=sensitive,
        )
    return Diagnostic(
        Reason.SOURCE_SKIPPED,
        f"the file is not read, because it is not YAML: {error.message}",
        severity=Severity.WARNING,
        hint=hint or "exclude it in `spec.sources`, or correct it where agents need what it holds",
        source=position,
        sensitive=sensitive,
    )


def is_kustomization(path: str) -> bool:
    """Whether kustomize reads this file as a kustomization."""
    return path.rpartition("/")[2] in _KUSTOMIZATION_NAMES


def find_patch_files(reader: Reader, paths: Iterable[str]) -> frozenset[str]:
    """The files that the kustomizations among `paths` list as patches; one that cannot be read lists none."""
    return frozenset(
        patch for path in paths if is_kustomization(path) for patch in _read_patch_paths(reader, path)
    )


def _read_patch_paths(reader: Reader, path: str) -> Iterator[str]:
    directory = path.rpartition("/")[0]
    try:
        data = reader.read(path)
        documents = read_yaml(data, strict=False) if b"patches" in data else []
    except (ReadError, YAMLInvalidError):
        return
    for document in documents:
        if isinstance(document.value, dict):
            for name in _list_patch_names(document.value):
                yield posixpath.normpath(posixpath.join(directory, name))


def _list_patch_names(kustomization: dict[str, Any]) -> Iterator[str]:
    for field in ("patches", "patchesJson6902"):
        for patch in _as_list(kustomization.get(field)):
            if isinstance(patch, dict) and isinstance(patch.get("path"), str):
                yield patch["path"]
    # A strategic merge patch that is written inline names no file, and matches none.
    yield from (
        patch for patch in _as_list(kustomization.get("patchesStrategicMerge")) if isinstance(patch, str)
    )


def _as_list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []
