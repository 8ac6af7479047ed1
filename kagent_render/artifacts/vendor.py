"""Plans what has to change in the vendored store so that it holds what the manifests name, and no more.

What is in the vendored store now, read for a plan.

What can be kept in a Git repository: content that every clone gives back byte for byte.

Writes a plan of the vendored store so that a kill at any point leaves every index entry its content.

Contents come first, each complete before it gets its name; then `.gitattributes` and the index, each in one
step; then what nothing uses any more goes. The next run finds the rest.

What is in the vendored store otherwise than `vendor` would write it, as findings with their lines.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Final

from kagent_render.api.source_identity import format_source, parse_safe_identity, source_identity, source_key
from kagent_render.artifacts.archive.tree import parse_entry_path
from kagent_render.artifacts.errors import ArchiveError, ArtifactError
from kagent_render.artifacts.package import tree_digest
from kagent_render.artifacts.store import INDEX_PATH, STORE_DIRECTORY, IndexEntry, dump_index, parse_index
from kagent_render.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import find_first_differing_line
from kagent_render.fs import ReadError
from kagent_render.net import sanitize_text

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping

    from kagent_render.api.hub import ArtifactSource
    from kagent_render.api.source_identity import SourceIdentity
    from kagent_render.artifacts.package import Package
    from kagent_render.fs import OutputDirectory, Reader


INDEX_NAME: Final = "index.yaml"
ATTRIBUTES_NAME: Final = ".gitattributes"
ATTRIBUTES: Final = b"* -text -filter -ident -working-tree-encoding linguist-vendored\n"
"""Git must keep every byte, whatever line endings or filters the repository's own attributes ask for."""

_CONTENT: Final = r"sha256-[0-9a-f]{64}"

_ATTRIBUTES: Final = ".gitattributes"
# The store's own `-text` makes `eol` and `crlf` harmless; `!text` takes it back (gitattributes(5)).
_CONVERTING: Final = ("text", "!text", "ident")
_CONVERTING_WITH_VALUE: Final = ("text=", "filter=", "working-tree-encoding=")
_VENDOR_HINT: Final = "run `kagent-render vendor` and commit the result"
_TEMPORARY: Final = re.compile(rf"\.({_CONTENT}(\.old)?|index\.yaml|\.gitattributes)\.kagent-render~")


class ArtifactState(StrEnum):
    """What becomes of an artifact; REMOVED ones are those that nothing uses any more."""

    ADDED = "added"
    KEPT = "kept"
    RESTORED = "restored"
    REMOVED = "removed"


@dataclass(frozen=True, slots=True)
class VendoredArtifact:
    """One line of what was done; `size` is in bytes, None where the content was not read."""

    identity: SourceIdentity
    digest: str
    state: ArtifactState
    size: int | None = None
    line: int = 1


@dataclass(frozen=True, slots=True)
class StoreState:
    """The store as it is: the `names` in its folder, its two files, and the index's entries by key.

    `intact` are the tree digests whose content is known to be there and right.
    """

    names: frozenset[str] = frozenset()
    index: bytes | None = None
    attributes: bytes | None = None
    entries: Mapping[str, IndexEntry] = field(default_factory=dict)
    intact: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class StorePlan:
    """What has to be done, by the names in the store's folder.

    `contents` are folders to write, `files` what the two files should be (None: not there), of which only
    the `stale` ones are written, `removed` names that go, `foreign` what is not ours and stays.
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
        """The names that writing would change, sorted; a folder stands for all that is below it."""
        return tuple(sorted({*self.contents, *self.stale, *self.removed}))


def plan_store(
    wanted: Mapping[ArtifactSource, Package], used: Collection[str], current: StoreState
) -> StorePlan:
    """The plan for a store of `wanted` packages; entries stay whose identity keys are `used`."""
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
    """The name of the folder of content with a tree digest."""
    return digest.replace(":", "-")


def is_content(name: str) -> bool:
    """Whether a name in the store's folder is that of a content."""
    return re.fullmatch(_CONTENT, name) is not None


def is_leftover(name: str) -> bool:
    """Whether a name in the store's folder is one that only a killed run leaves there."""
    return _TEMPORARY.fullmatch(name) is not None


def _is_managed(name: str) -> bool:
    return is_content(name) or is_leftover(name)


def _total_size(package: Package) -> int:
    return sum(len(file.data) for file in package.files.values())


def _build_entries(digests: Mapping[ArtifactSource, str]) -> dict[str, IndexEntry]:
    """The index's entries of what is wanted, by identity key."""
    return {
        source_key(source): IndexEntry(source_identity(source), digest) for source, digest in digests.items()
    }


def _plan_contents(packages: Mapping[str, Package], current: StoreState) -> dict[str, Package]:
    """The folders that have to be written, by name; a package of nothing has none, in Git neither."""
    return {
        content_name(digest): packages[digest]
        for digest in sorted(packages.keys() - current.intact)
        if packages[digest].files
    }


def _plan_metadata_files(
    entries: Mapping[str, IndexEntry], used: Collection[str], current: StoreState
) -> dict[str, bytes | None]:
    """What the two files should be; while nothing that is used is there yet, attributes may be already."""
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
    """Every artifact that is or was in the index, in its order."""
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
    """The store below a root whose folder holds `names`; nothing is known of its contents yet.

    Raises ArtifactFailure at an index that cannot be read, which is one without entries for the `forgiving`.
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
    """The names in the store's folder as far as regular files tell, which are all that Git keeps."""
    paths = reader.files(STORE_DIRECTORY, hidden=True).paths
    return {path[len(STORE_DIRECTORY) + 1 :].partition("/")[0] for path in paths}


def _read_optional(reader: Reader, path: str) -> bytes | None:
    """A file's bytes; None where no such file is."""
    if not reader.exists(path):
        return None
    try:
        return reader.read(path)
    except ReadError as error:
        raise ArtifactError(Reason.CONFIG_INVALID, str(error), "restore the file from Git") from None


def check_vendorable(source: ArtifactSource, package: Package) -> None:
    """Raise ArtifactFailure where a repository cannot hold the package as it is."""
    if package.outside:
        raise _not_vendorable_error(
            source,
            f"`{sanitize_text(package.outside[0])}` is a link that leaves the source's path",
            "replace the link with a regular file, or set `source.path` to a directory that holds both",
        )
    for path, file in package.files.items():
        _check_name(source, path)
        line = find_converting_line(file.data) if _is_attributes_file(path) else None
        if line is not None:
            raise _not_vendorable_error(
                source,
                f"line {line} of `{sanitize_text(path)}` in it lets Git convert files, and clones would differ",
                "publish the artifact without that file, or set `source.path` to a directory beside it",
            )


def find_converting_line(attributes: bytes) -> int | None:
    """The first line, from 1, of a `.gitattributes` that may make Git change bytes, whatever it matches."""
    for number, line in enumerate(attributes.decode(errors="replace").split("\n"), 1):
        pattern, *words = line.split() or [""]
        if not pattern.startswith(("#", "[attr]")) and any(map(_converts, words)):
            return number
    return None


def _converts(word: str) -> bool:
    return word in _CONVERTING or word.startswith(_CONVERTING_WITH_VALUE)


def _is_attributes_file(path: str) -> bool:
    """Whether Git reads the file for attributes, on a file system that ignores case too."""
    return path.rpartition("/")[2].casefold() == _ATTRIBUTES


def _check_name(source: ArtifactSource, path: str) -> None:
    try:
        parse_entry_path(path.encode())
    except ArchiveError as error:
        raise error.with_source(format_source(source)) from None


def _not_vendorable_error(source: ArtifactSource, problem: str, hint: str) -> ArtifactError:
    message = f"{format_source(source)} cannot be vendored: {problem}"
    return ArtifactError(Reason.ARTIFACT_UNSAFE, message, hint=hint)


def write_store(plan: StorePlan, directory: OutputDirectory) -> None:
    """Do what the plan says; raises OutputError at the first failure of the folder itself."""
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
    """Take the name away first: a folder under its digest is always whole."""
    directory.replace(name, _temporary_name(name))
    directory.remove_tree(_temporary_name(name))


def _temporary_name(name: str) -> str:
    return f".{name}.kagent-render~"


_ADDED: Final = ArtifactState.ADDED
_REMOVED: Final = ArtifactState.REMOVED


def report_store_drift(plan: StorePlan, current: StoreState) -> list[Diagnostic]:
    """One StoreDrift for each thing that writing the plan would change, artifacts that it adds apart."""
    return [*_report_unused(plan, current), *_report_stale_files(plan, current)]


def report_unmanaged_files(plan: StorePlan) -> list[Diagnostic]:
    """A warning for each thing in the store's folder that is not ours."""
    message = f"this is not part of the vendored store, and stays in `{STORE_DIRECTORY}`"
    hint, severity = "move it out of there", Severity.WARNING
    return [
        _drift_diagnostic(f"{STORE_DIRECTORY}/{name}", message, hint=hint, severity=severity)
        for name in plan.unmanaged
    ]


def describe_identity(identity: SourceIdentity) -> str:
    """An entry's source in a sentence."""
    source = parse_safe_identity(identity)
    return format_source(source) if source is not None else "a source that no manifest can name"


def _report_unused(plan: StorePlan, current: StoreState) -> Iterator[Diagnostic]:
    removed = [artifact for artifact in plan.artifacts if artifact.state is _REMOVED]
    for artifact in removed:
        yield _drift_diagnostic(
            INDEX_PATH, f"no template uses {describe_identity(artifact.identity)}", artifact.line
        )
    referenced = {content_name(entry.digest) for entry in current.entries.values()}
    for name in plan.removed:
        path = f"{STORE_DIRECTORY}/{name}"
        if is_leftover(name):
            yield _drift_diagnostic(path, f"`{path}` was left there by a run that was killed")
        elif name not in referenced:
            yield _drift_diagnostic(path, f"no entry of `{INDEX_PATH}` names `{path}`")


def _report_stale_files(plan: StorePlan, current: StoreState) -> Iterator[Diagnostic]:
    """The two files, unless entries that come or go say enough of them."""
    states = {artifact.state for artifact in plan.artifacts}
    found = {ATTRIBUTES_NAME: current.attributes, INDEX_NAME: current.index}
    for name in plan.stale:
        already_reported = states & ({_REMOVED} if plan.files[name] is None else {_ADDED, _REMOVED})
        if not already_reported or (name == ATTRIBUTES_NAME and plan.files[name] is not None):
            yield _report_stale_file(f"{STORE_DIRECTORY}/{name}", found[name], plan.files[name])


def _report_stale_file(path: str, found: bytes | None, wanted: bytes | None) -> Diagnostic:
    if found is None:
        return _drift_diagnostic(path, f"`{path}` is missing")
    if wanted is None:
        return _drift_diagnostic(path, f"`{path}` stands where nothing is vendored")
    line = find_first_differing_line(wanted, found)
    return _drift_diagnostic(path, f"`{path}` was edited by hand, first in line {line}", line)


def _drift_diagnostic(
    path: str, message: str, line: int = 1, *, hint: str = _VENDOR_HINT, severity: Severity = Severity.ERROR
) -> Diagnostic:
    position = SourcePosition(path, line, 1)
    return Diagnostic(
        Reason.STORE_DRIFT, message, severity=severity, hint=hint, source=position, sensitive=True
    )
