"""Update the vendored store in `.kagent/artifacts/`, or report what is out of date in it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from kagent_render.api.hub import ArtifactSource
from kagent_render.api.source_identity import (
    SourceIdentity,
    format_source,
    parse_safe_identity,
    source_identity,
    source_key,
)
from kagent_render.artifacts.archive.tree import parse_entry_path
from kagent_render.artifacts.errors import ArchiveError, ArtifactError
from kagent_render.artifacts.package import Package, tree_digest
from kagent_render.artifacts.store import INDEX_PATH, STORE_DIRECTORY, IndexEntry, dump_index, parse_index
from kagent_render.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import find_first_differing_line
from kagent_render.fs import OutputDirectory, Reader, ReadError
from kagent_render.net import sanitize_text

INDEX_NAME: Final = "index.yaml"
ATTRIBUTES_NAME: Final = ".gitattributes"
ATTRIBUTES: Final = b"* -text -filter -ident -working-tree-encoding linguist-vendored\n"
"""Disables every Git conversion that could change the bytes of a vendored file."""

_CONTENT: Final = r"sha256-[0-9a-f]{64}"

# `eol` and `crlf` have no effect under the store's `-text`, but `!text` resets it. See gitattributes(5).
_CONVERTING: Final = ("text", "!text", "ident")
_CONVERTING_WITH_VALUE: Final = ("text=", "filter=", "working-tree-encoding=")
_VENDOR_HINT: Final = "run `kagent-render vendor` and commit the result"
_TEMPORARY: Final = re.compile(rf"\.({_CONTENT}(\.old)?|index\.yaml|\.gitattributes)\.kagent-render~")


class ArtifactState(StrEnum):
    """What `kagent-render vendor` does to one artifact."""

    ADDED = "added"
    KEPT = "kept"
    RESTORED = "restored"
    REMOVED = "removed"


@dataclass(frozen=True, slots=True)
class VendoredArtifact:
    """One artifact in the `vendor` report. `size` is in bytes, or None if the content was not read."""

    identity: SourceIdentity
    digest: str
    state: ArtifactState
    size: int | None = None
    line: int = 1


@dataclass(frozen=True, slots=True)
class StoreState:
    """What the vendored store, `.kagent/artifacts/`, currently contains.

    Attributes:
        names: Top-level names in the store directory.
        index: Content of `index.yaml`, if it exists.
        attributes: Content of `.gitattributes`, if it exists.
        entries: The entries of `index.yaml`, keyed by `source_key(source)`.
        intact: Digests of the artifacts whose files were verified to be unmodified.
    """

    names: frozenset[str] = frozenset()
    index: bytes | None = None
    attributes: bytes | None = None
    entries: Mapping[str, IndexEntry] = field(default_factory=dict)
    intact: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class StorePlan:
    """The changes that bring the vendored store up to date. Names are relative to `.kagent/artifacts/`.

    Attributes:
        contents: The `sha256-<hex>` artifact directories to write.
        replaced: The directories in `contents` that already exist.
        files: Desired content of `index.yaml` and `.gitattributes`, or None if the file should not exist.
        stale: The names in `files` that need to change.
        removed: Unused content directories and leftover temporary files.
        unmanaged: Unrecognized files, which are left alone.
        artifacts: The effect on each artifact.
    """

    contents: Mapping[str, Package]
    replaced: frozenset[str]
    files: Mapping[str, bytes | None]
    stale: tuple[str, ...]
    removed: tuple[str, ...]
    unmanaged: tuple[str, ...]
    artifacts: tuple[VendoredArtifact, ...]

    @property
    def changed(self) -> tuple[str, ...]:
        """The sorted names of the files and directories in `.kagent/artifacts/` to write or remove."""
        return tuple(sorted({*self.contents, *self.stale, *self.removed}))


def plan_store(
    wanted: Mapping[ArtifactSource, Package], used: Collection[str], current: StoreState
) -> StorePlan:
    """Compute the changes that bring the vendored store up to date, without writing anything.

    `wanted` has the files of the artifacts to store. `used` has the `source_key` of every artifact that the
    project still needs. Vendored artifacts that are in neither are planned for removal.
    """
    digests = {source: tree_digest(package) for source, package in wanted.items()}
    sizes = {source_key(source): _total_size(package) for source, package in wanted.items()}
    entries = {key: entry for key, entry in current.entries.items() if key in used} | _build_entries(digests)
    contents = _plan_contents({digests[source]: package for source, package in wanted.items()}, current)
    files = _plan_metadata_files(entries, used, current)
    found = {ATTRIBUTES_NAME: current.attributes, INDEX_NAME: current.index}
    needed = {content_name(entry.digest) for entry in entries.values()}
    return StorePlan(
        contents=contents,
        replaced=current.names & contents.keys(),
        files=files,
        stale=tuple(name for name, data in files.items() if found[name] != data),
        removed=tuple(sorted(name for name in current.names - needed if _is_managed(name))),
        unmanaged=tuple(sorted(name for name in current.names - files.keys() if not _is_managed(name))),
        artifacts=tuple(_summarize_artifacts(sizes, entries, contents.keys(), current)),
    )


def content_name(digest: str) -> str:
    """Return `sha256-<hex>`, the directory name of the vendored artifact with this digest."""
    return digest.replace(":", "-")


def is_content(name: str) -> bool:
    """Return whether `name` has the form of a vendored artifact's directory, `sha256-<hex>`."""
    return re.fullmatch(_CONTENT, name) is not None


def is_leftover(name: str) -> bool:
    """Return whether `name` is a temporary file left by an interrupted `kagent-render vendor`."""
    return _TEMPORARY.fullmatch(name) is not None


def _is_managed(name: str) -> bool:
    return is_content(name) or is_leftover(name)


def _total_size(package: Package) -> int:
    return sum(len(file.data) for file in package.files.values())


def _build_entries(digests: Mapping[ArtifactSource, str]) -> dict[str, IndexEntry]:
    return {
        source_key(source): IndexEntry(source_identity(source), digest) for source, digest in digests.items()
    }


def _plan_contents(packages: Mapping[str, Package], current: StoreState) -> dict[str, Package]:
    """Return the artifacts that have no intact vendored copy, keyed by the directory name to write.

    Artifacts without files are skipped, because Git cannot store an empty directory.
    """
    return {
        content_name(digest): packages[digest]
        for digest in sorted(packages.keys() - current.intact)
        if packages[digest].files
    }


def _plan_metadata_files(
    entries: Mapping[str, IndexEntry], used: Collection[str], current: StoreState
) -> dict[str, bytes | None]:
    # Keep an existing .gitattributes if artifacts are in use but not vendored yet.
    filled = bool(entries) or (bool(used) and current.attributes is not None)
    return {
        ATTRIBUTES_NAME: ATTRIBUTES if filled else None,
        INDEX_NAME: dump_index(entries.values()) if entries else None,
    }


def _summarize_artifacts(
    sizes: Mapping[str, int],
    entries: Mapping[str, IndexEntry],
    written: Collection[str],
    current: StoreState,
) -> Iterator[VendoredArtifact]:
    """Yield each vendored artifact with whether it will be added, kept, restored or removed."""
    for key in sorted({*entries, *current.entries}):
        known = current.entries.get(key)
        entry = entries.get(key) or current.entries[key]
        rewritten = content_name(entry.digest) in written
        if key not in entries:
            state = ArtifactState.REMOVED
        elif known is None:
            state = ArtifactState.ADDED
        else:
            state = ArtifactState.RESTORED if rewritten else ArtifactState.KEPT
        line = known.line if known is not None else 1
        yield VendoredArtifact(entry.identity, entry.digest, state, sizes.get(key), line)


def read_store(reader: Reader, names: Iterable[str], *, ignore_invalid_index: bool = False) -> StoreState:
    """Read the vendored store's `index.yaml` and `.gitattributes`, without verifying the artifacts.

    Raises:
        ArtifactError: A file is unreadable, or the index is invalid and `ignore_invalid_index` is not set.
    """
    attributes = _read_optional(reader, f"{STORE_DIRECTORY}/{ATTRIBUTES_NAME}")
    index = _read_optional(reader, INDEX_PATH)
    try:
        entries = parse_index(index) if index is not None else {}
        dump_index(entries.values())
    except ArtifactError:
        if not ignore_invalid_index:
            raise
        entries = {}
    return StoreState(frozenset(names), index, attributes, entries)


def list_store_names(reader: Reader) -> set[str]:
    """Return the names directly inside `.kagent/artifacts/`, omitting symlinks and empty directories."""
    paths = reader.files(STORE_DIRECTORY, hidden=True).paths
    return {path[len(STORE_DIRECTORY) + 1 :].partition("/")[0] for path in paths}


def _read_optional(reader: Reader, path: str) -> bytes | None:
    if not reader.exists(path):
        return None
    try:
        return reader.read(path)
    except ReadError as error:
        raise ArtifactError(Reason.CONFIG_INVALID, str(error), "restore the file from Git") from None


def check_vendorable(source: ArtifactSource, package: Package) -> None:
    """Raise ArtifactError unless the package would survive a Git commit and checkout unchanged."""
    if package.outside:
        raise _not_vendorable_error(
            source,
            f"`{sanitize_text(package.outside[0])}` links to a file outside `source.path`",
            "replace the link with a regular file, or choose a `source.path` that includes its target",
        )
    for path, file in package.files.items():
        _check_name(source, path)
        line = find_converting_line(file.data) if _is_attributes_file(path) else None
        if line is not None:
            raise _not_vendorable_error(
                source,
                f"line {line} of `{sanitize_text(path)}` lets Git convert files on checkout",
                "remove that file from the artifact, or choose a `source.path` that excludes it",
            )


def find_converting_line(attributes: bytes) -> int | None:
    """Return the number of the first `.gitattributes` line that lets Git rewrite file content.

    For example, `* text=auto` converts line endings, which would change a vendored artifact's digest. The
    line's file pattern is not checked against the artifact's files.
    """
    for number, line in enumerate(attributes.decode(errors="replace").split("\n"), 1):
        pattern, *words = line.split() or [""]
        if not pattern.startswith(("#", "[attr]")) and any(map(_converts, words)):
            return number
    return None


def _converts(word: str) -> bool:
    return word in _CONVERTING or word.startswith(_CONVERTING_WITH_VALUE)


def _is_attributes_file(path: str) -> bool:
    return path.rpartition("/")[2].casefold() == ATTRIBUTES_NAME


def _check_name(source: ArtifactSource, path: str) -> None:
    try:
        parse_entry_path(path.encode())
    except ArchiveError as error:
        raise error.with_source(format_source(source)) from None


def _not_vendorable_error(source: ArtifactSource, problem: str, hint: str) -> ArtifactError:
    message = f"{format_source(source)} cannot be vendored: {problem}"
    return ArtifactError(Reason.ARTIFACT_UNSAFE, message, hint=hint)


def write_store(plan: StorePlan, directory: OutputDirectory) -> None:
    """Write the planned changes to the vendored store, in an order that is safe to interrupt.

    New artifacts are written first, then `index.yaml` is replaced, and unused artifacts are removed last. The
    index therefore never refers to a partially written artifact. The next `kagent-render vendor` cleans up
    temporary files.

    Raises:
        OutputError: The directory cannot be written.
    """
    for name in filter(is_leftover, plan.removed):
        directory.remove_tree(name)
    for name, package in plan.contents.items():
        _write_content(name, package, directory, replaced=name in plan.replaced)
    for name in (ATTRIBUTES_NAME, INDEX_NAME):
        data = plan.files[name]
        if name in plan.stale and data is not None:
            directory.create(_temporary_name(name), data)
            directory.replace(_temporary_name(name), name)
    for name in (INDEX_NAME, ATTRIBUTES_NAME):
        if name in plan.stale and plan.files[name] is None:
            directory.remove(name)
    for name in filter(is_content, plan.removed):
        _remove_content(name, directory)


def _write_content(name: str, package: Package, directory: OutputDirectory, *, replaced: bool) -> None:
    for path, file in package.files.items():
        directory.create(f"{_temporary_name(name)}/{path}", file.data, executable=file.executable)
    if replaced:
        directory.replace(name, _temporary_name(f"{name}.old"))
    directory.replace(_temporary_name(name), name)
    if replaced:
        directory.remove_tree(_temporary_name(f"{name}.old"))


def _remove_content(name: str, directory: OutputDirectory) -> None:
    # Rename first, so that an interrupted removal never leaves partial content under a digest's name.
    directory.replace(name, _temporary_name(name))
    directory.remove_tree(_temporary_name(name))


def _temporary_name(name: str) -> str:
    return f".{name}.kagent-render~"


def report_store_drift(plan: StorePlan, current: StoreState) -> list[Diagnostic]:
    """Return `StoreDrift` diagnostics for unused or outdated files in the vendored store.

    Artifacts that have not been vendored yet are not reported here.
    """
    return [*_report_unused(plan, current), *_report_stale_files(plan, current)]


def report_unmanaged_files(plan: StorePlan) -> list[Diagnostic]:
    """Return a warning for each unrecognized file in the store directory."""
    message = f"this path in `{STORE_DIRECTORY}` is not managed by `vendor` and was left unchanged"
    hint, severity = "move it out of the vendored store", Severity.WARNING
    return [
        _drift_diagnostic(f"{STORE_DIRECTORY}/{name}", message, hint=hint, severity=severity)
        for name in plan.unmanaged
    ]


def describe_identity(identity: SourceIdentity) -> str:
    """Format a vendored artifact's source, as recorded in `index.yaml`, for a message."""
    source = parse_safe_identity(identity)
    return format_source(source) if source is not None else "an invalid source"


def _report_unused(plan: StorePlan, current: StoreState) -> Iterator[Diagnostic]:
    removed = [artifact for artifact in plan.artifacts if artifact.state is ArtifactState.REMOVED]
    for artifact in removed:
        yield _drift_diagnostic(
            INDEX_PATH, f"no template uses {describe_identity(artifact.identity)}", artifact.line
        )
    referenced = {content_name(entry.digest) for entry in current.entries.values()}
    for name in plan.removed:
        path = f"{STORE_DIRECTORY}/{name}"
        if is_leftover(name):
            yield _drift_diagnostic(path, f"`{path}` is left over from an interrupted run")
        elif name not in referenced:
            yield _drift_diagnostic(path, f"`{path}` is not listed in `{INDEX_PATH}`")


def _report_stale_files(plan: StorePlan, current: StoreState) -> Iterator[Diagnostic]:
    """Report that the vendored store's `index.yaml` or `.gitattributes` is out of date.

    If adding or removing an artifact explains the change, the file is skipped, because that artifact has
    its own diagnostic. A missing or modified `.gitattributes` that the store needs is never skipped.
    """
    states = {artifact.state for artifact in plan.artifacts}
    found = {ATTRIBUTES_NAME: current.attributes, INDEX_NAME: current.index}
    for name in plan.stale:
        already_reported = states & (
            {ArtifactState.REMOVED}
            if plan.files[name] is None
            else {ArtifactState.ADDED, ArtifactState.REMOVED}
        )
        if not already_reported or (name == ATTRIBUTES_NAME and plan.files[name] is not None):
            yield _report_stale_file(f"{STORE_DIRECTORY}/{name}", found[name], plan.files[name])


def _report_stale_file(path: str, found: bytes | None, wanted: bytes | None) -> Diagnostic:
    if found is None:
        return _drift_diagnostic(path, f"`{path}` is missing")
    if wanted is None:
        return _drift_diagnostic(path, f"`{path}` exists, but no artifacts are vendored")
    line = find_first_differing_line(wanted, found)
    return _drift_diagnostic(path, f"`{path}` was edited by hand, starting at line {line}", line)


def _drift_diagnostic(
    path: str, message: str, line: int = 1, *, hint: str = _VENDOR_HINT, severity: Severity = Severity.ERROR
) -> Diagnostic:
    position = SourcePosition(path, line, 1)
    return Diagnostic(
        Reason.STORE_DRIFT, message, severity=severity, hint=hint, source=position, sensitive=True
    )
