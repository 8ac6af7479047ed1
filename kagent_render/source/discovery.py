"""Select a project's source files and parse the manifests in them."""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from kagent_render.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.document import Document
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.fs import CONFIG_FILE, STANDARD_INPUT, Listing, Reader, ReadError
from kagent_render.source.config import RenderConfig, compile_filter, roots_among
from kagent_render.source.objects import SUPPORTING_KINDS, read_objects

CacheLookup = Callable[[Mapping[str, bytes]], Mapping[str, Sequence[Document]]]
"""Takes file contents by path, and returns the documents of those files that are cached."""

IN_USE_DIRECTORY: Final = ".kagent/in-use"
"""Directory in which `kagent-apply` lists the ActorTemplates that instances still need."""

_MAX_SCAN_BYTES: Final = 256 * 1024 * 1024
"""Size limit for scanning a file for API group names. The limit for parsing is lower."""

_PRIMARY_GROUPS: Final = (b"kagent.dev", b"kubeagents.x-k8s.io")  # also matches `render.kagent.dev`
_SUPPORTING_WORDS: Final = (b"ConfigMap", b"Secret", b"List")
_BATCH_FILES: Final = 500
_BATCH_BYTES: Final = 4 * 1024 * 1024

_KUSTOMIZATION_NAMES: Final = frozenset(("kustomization.yaml", "kustomization.yml", "Kustomization"))


@dataclass(frozen=True, slots=True)
class Sources:
    """A project's manifests in file order, and diagnostics for files that could not be read."""

    documents: tuple[Document, ...]
    diagnostics: tuple[Diagnostic, ...]


def discover_sources(
    reader: Reader, config: RenderConfig, lookup_cached: CacheLookup = lambda _: {}
) -> Sources:
    """Read all manifests of a project. Files that `lookup_cached` finds are not parsed again."""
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
    """Return whether a file has a kagent or kube-agents object, or is invalid YAML that might have one."""
    if not _mentions_primary_group(data):
        return False
    try:
        return any(
            (found.ref.group, found.ref.kind) not in SUPPORTING_KINDS for found in read_objects(path, data)
        )
    except YAMLInvalidError:
        return True


def list_source_files(reader: Reader, config: RenderConfig) -> Listing:
    """List a project's source files, excluding output, nested projects and kustomize patches."""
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
    """Read files in batches of limited size, so that cache lookups can be batched too."""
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
        hint="make the path readable, or exclude it in `spec.sources`",
        source=SourcePosition(error.path, 1, 1),
    )


def _describe_invalid_yaml(path: str, error: YAMLInvalidError, *, primary: bool, data: bytes) -> Diagnostic:
    """Report invalid YAML as an error if the file mentions a primary API group, or else as a warning."""
    position = SourcePosition(path, error.line, error.column)
    sensitive = b"Secret" in data
    if b"{{" in data:
        chart = path.partition("/templates/")[0]
        pattern = f"!{chart}/**" if chart != path else f"!{path}"
        hint: str | None = f'this looks like a Helm template: add `- "{pattern}"` to `spec.sources`'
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
        f"skipped a file that is not valid YAML: {error.message}",
        severity=Severity.WARNING,
        hint=hint or "exclude the file in `spec.sources`, or fix it if an agent needs it",
        source=position,
        sensitive=sensitive,
    )


def is_kustomization(path: str) -> bool:
    """Return whether the file name is one that kustomize recognizes."""
    return path.rpartition("/")[2] in _KUSTOMIZATION_NAMES


def find_patch_files(reader: Reader, paths: Iterable[str]) -> frozenset[str]:
    """Find the patch files listed by kustomizations, so that they are not read as complete objects."""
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
    # Inline patches are yielded too, but never match a file name.
    yield from (
        patch for patch in _as_list(kustomization.get("patchesStrategicMerge")) if isinstance(patch, str)
    )


def _as_list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []
