"""Select a project's source files and parse the manifests in them."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from kagent_render.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.document import Document
from kagent_render.formats.yaml_reader import YAMLInvalidError
from kagent_render.fs import (
    CONFIG_FILE,
    STANDARD_INPUT,
    Reader,
    ReadError,
    SkippedEntry,
    SkipReason,
    is_listed,
)
from kagent_render.source.config import PathFilter, RenderConfig, compile_filter, roots_among
from kagent_render.source.external import EXTERNAL_DIRECTORY
from kagent_render.source.kustomize import Kustomizations, is_kustomization
from kagent_render.source.objects import SUPPORTING_KINDS, is_foreign_agent, read_objects
from kagent_render.source.readers import WorkTree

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

_LINK_HINT: Final = "replace the link with its target"
_SKIP_HINTS: Final = {
    SkipReason.FILE_LINK: _LINK_HINT,
    SkipReason.LINK: _LINK_HINT,
    SkipReason.SUBMODULE: "run `git submodule update --init --recursive`",
    SkipReason.SPARSE: "run `git sparse-checkout disable`",
    SkipReason.NAME: "rename it",
}
_ENCRYPTED_KIND: Final = re.compile(rb"""^\s{0,4}["']?(?:kind|apiVersion)["']?: ["']?ENC\[""", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class SourceFiles:
    """A project's source files and kustomizations.

    `diagnostics` reports paths that were not read but may contain manifests, such as symlinks.
    """

    paths: tuple[str, ...]
    diagnostics: tuple[Diagnostic, ...]
    kustomizations: Kustomizations


@dataclass(frozen=True, slots=True)
class Sources:
    """A project's manifests in file order, and diagnostics for files that could not be read."""

    documents: tuple[Document, ...]
    diagnostics: tuple[Diagnostic, ...]
    kustomizations: Kustomizations


def discover_sources(
    reader: Reader, config: RenderConfig, lookup_cached: CacheLookup = lambda _: {}
) -> Sources:
    """Read all manifests of a project.

    `lookup_cached` receives file contents by path, and returns the already parsed objects of the files that
    it has cached. Only the other files are parsed.
    """
    listing = list_source_files(reader, config)
    documents: list[Document] = []
    diagnostics = list(listing.diagnostics)
    for batch in _read_batches(reader, listing.paths):
        candidates = {
            path: data for path, data in batch if isinstance(data, bytes) and _may_contain_input(data)
        }
        cached = lookup_cached(candidates)
        for path, data in batch:
            if isinstance(data, ReadError):
                diagnostics.append(_describe_unreadable(path, data.problem, fatal=True))
            elif problem := _find_opaque_content(data):
                diagnostics.append(_describe_unreadable(path, problem, "store it as plain text"))
            elif path in cached:
                documents += cached[path]
            elif path in candidates:
                found, errors = _parse(path, data)
                documents += found
                diagnostics += errors
    return Sources(tuple(documents), tuple(diagnostics), listing.kustomizations)


def contains_primary_object(path: str, data: bytes) -> bool:
    """Return whether a file has a kagent or kube-agents object, or is invalid YAML that might have one."""
    if not _mentions_primary_group(_visible_text(data)):
        return False
    try:
        return any(
            (found.ref.group, found.ref.kind) not in SUPPORTING_KINDS
            and not is_foreign_agent(found.ref.group, found.ref.kind)
            for found in read_objects(path, data)
        )
    except YAMLInvalidError:
        return True


def list_source_files(reader: Reader, config: RenderConfig) -> SourceFiles:
    """List a project's source files, excluding output, nested projects and kustomize patches."""
    listing = reader.files(without=(config.output,))
    nested = tuple(f"{root}/" for root in roots_among(listing.paths) if root)
    in_root = [path for path in listing.paths if not path.startswith(nested)]
    kustomizations = Kustomizations(reader, in_root)
    patches = kustomizations.patch_files()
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
    external = reader.files(EXTERNAL_DIRECTORY)
    paths += [path for path in (*in_use.paths, *external.paths) if path.endswith((".yaml", ".yml"))]

    def is_searched(path: str) -> bool:
        if f"{path}/".startswith(f"{EXTERNAL_DIRECTORY}/"):
            return True
        return not path.startswith(nested) and is_listed(path, "", hidden=False, without=(config.output,))

    diagnostics = [
        _describe_unreadable(error.path, error.problem)
        for error in (*listing.unreadable, *in_use.unreadable, *external.unreadable)
        if holds_in_use(error.path) or (is_searched(error.path) and path_filter.may_match_below(error.path))
    ]
    # Listing `.kagent` shows whether the InUse directory itself is a link.
    skipped = [*listing.skipped, *reader.files(".kagent", without=(".kagent/artifacts",)).skipped]
    skipped += reader.absent() if isinstance(reader, WorkTree) else ()
    diagnostics += [
        _describe_unreadable(
            it.path, it.reason.value, _SKIP_HINTS[it.reason], fatal=it.reason is SkipReason.SPARSE
        )
        for it in skipped
        if holds_in_use(it.path) or _may_hide_sources(it, path_filter, is_searched, paths)
    ]
    if any(map(path_filter.excludes, found := list(filter(is_kustomization, in_root)))):
        kustomizations = Kustomizations(reader, (path for path in found if not path_filter.excludes(path)))
    return SourceFiles(tuple(sorted(paths)), tuple(diagnostics), kustomizations)


def _may_hide_sources(
    entry: SkippedEntry, path_filter: PathFilter, is_searched: Callable[[str], bool], sources: Sequence[str]
) -> bool:
    path = entry.path.rstrip("/")  # a sparse index marks directories with a trailing slash
    if entry.target:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(path), entry.target))
        if any(source == target or source.startswith(f"{target}/") for source in sources):
            return False  # the content is read under its real name
    if is_searched(path) and path_filter.matches(path):
        return True
    is_file = entry.reason in (SkipReason.FILE_LINK, SkipReason.SPARSE) and path == entry.path
    return not is_file and is_searched(f"{path}/") and path_filter.may_match_below(path)


def holds_in_use(path: str) -> bool:
    """Return whether a path is `.kagent/in-use`, one of its parents, or inside it."""
    return path.rstrip("/") in ("", ".kagent") or f"{path}/".startswith(f"{IN_USE_DIRECTORY}/")


def _find_opaque_content(data: bytes) -> str | None:
    """Return why a file's content cannot be parsed, "is encrypted" or "is a Git LFS pointer", or None."""
    if data.startswith(b"version https://git-lfs."):
        return "is a Git LFS pointer"
    if data.startswith((b"\0GITCRYPT", b"$ANSIBLE_VAULT")) or (
        b"ENC[" in data and _ENCRYPTED_KIND.search(data)
    ):
        return "is encrypted"
    return None


def _read_batches(reader: Reader, paths: Iterable[str]) -> Iterator[list[tuple[str, bytes | ReadError]]]:
    """Yield lists of (path, content or read error), so the caller can query the cache once per list."""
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


def _visible_text(data: bytes) -> bytes:
    """Remove NUL bytes from a file, so that a search for ASCII text also works if it is UTF-16 or UTF-32."""
    return data.replace(b"\0", b"")


def _mentions_primary_group(data: bytes) -> bool:
    return any(group in data for group in _PRIMARY_GROUPS)


def _may_contain_input(data: bytes) -> bool:
    data = _visible_text(data)
    return _mentions_primary_group(data) or any(word in data for word in _SUPPORTING_WORDS)


def _parse(path: str, data: bytes) -> tuple[list[Document], list[Diagnostic]]:
    try:
        return read_objects(path, data), []
    except YAMLInvalidError as error:
        data = _visible_text(data)
        return [], [_describe_invalid_yaml(path, error, primary=_mentions_primary_group(data), data=data)]


def _describe_unreadable(
    path: str, problem: str, fix: str = "make the path readable", *, fatal: bool = False
) -> Diagnostic:
    """Build the diagnostic for a file or directory that may contain manifests but was not read.

    It is an error if `fatal` is set, or if the path contains or is inside `.kagent/in-use/`, whose files
    protect ActorTemplates from removal. Otherwise it is a warning. `escalate_unread_sources` later makes
    the warning an error if a previously rendered agent's manifest is missing.
    """
    required = holds_in_use(path)
    return Diagnostic(
        Reason.SOURCE_UNREADABLE,
        f"`{path}` {problem}",
        severity=Severity.ERROR if fatal or required else Severity.WARNING,
        hint=fix if required else f'{fix}, or add `- "!{path}"` to `spec.sources`',
        source=SourcePosition(path, 1, 1),
        sensitive=True,
    )


def _describe_invalid_yaml(path: str, error: YAMLInvalidError, *, primary: bool, data: bytes) -> Diagnostic:
    """Report invalid YAML: an error if it mentions a kagent or kube-agents API group, else a warning."""
    position = SourcePosition(path, error.line, error.column)
    sensitive = b"Secret" in data
    if b"{{" in data and "UTF-8" not in error.message:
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
