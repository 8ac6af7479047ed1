"""Update or check the vendored store, the copy of a project's artifacts in `.kagent/artifacts`."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from pathlib import Path
from typing import Final

from kagent_render.artifacts.store import (
    ATTRIBUTES,
    ATTRIBUTES_NAME,
    INDEX_NAME,
    INDEX_PATH,
    STORE_DIRECTORY,
    IndexEntry,
    VendoredStore,
    check_vendorable,
    content_name,
    dump_index,
    is_intact,
    read_index,
)
from kagent_render.common.diagnostics.model import (
    Diagnostic,
    Severity,
    SourcePosition,
    deduplicate,
    escalate_warnings,
)
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import find_first_differing_line
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import Reader, ReadError
from kagent_render.compiler.output.layout import temporary_path
from kagent_render.compiler.usage import ArtifactUses, find_artifact_uses
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import ArtifactSource
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import Package, tree_digest
from kagent_render.manifests.source_identity import (
    format_source,
    parse_safe_identity,
    source_identity,
    source_key,
)
from kagent_render.pipeline.cache import read_sources
from kagent_render.pipeline.disk import DiskOutput, lock_output
from kagent_render.pipeline.fetch import fetch_artifacts, read_locked_selections, verify_against_locks
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.roots import Root, open_output, require_work_tree, translate_output_errors
from kagent_render.sources.files.readers import WorkTree

_CONTENT: Final = re.compile(r"sha256-[0-9a-f]{64}")
_TEMPORARY: Final = re.compile(r"\..+\.kagent-render~")

_Outcomes = Mapping[ArtifactSource, Package | ArtifactError]


class ArtifactState(StrEnum):
    """How an artifact's vendored copy compares with the manifests, before `vendor` writes anything."""

    MISSING = "missing"
    KEPT = "kept"
    DAMAGED = "damaged"
    UNUSED = "unused"


@dataclass(frozen=True, slots=True)
class VendoredArtifact:
    """An artifact that is vendored or should be.

    `source` is None if its index entry is invalid. `digest` and `size`, in bytes, are None if unknown.
    """

    source: ArtifactSource | None
    state: ArtifactState
    digest: str | None
    size: int | None


@dataclass(frozen=True, slots=True)
class VendoredRoot:
    """The result of updating or checking a project's vendored store.

    Attributes:
        changed: The paths that changed or would change, relative to the project.
        entries: What the index should contain, or None if an error prevents updating it.
        packages: The verified files of the artifacts, by digest.
        keeps_unused: Whether unused artifacts are kept, because an unreadable manifest may still need them.
    """

    root: Root
    diagnostics: tuple[Diagnostic, ...]
    artifacts: tuple[VendoredArtifact, ...] = ()
    changed: tuple[str, ...] = ()
    entries: tuple[IndexEntry, ...] | None = None
    packages: Mapping[str, Package] = field(default_factory=dict)
    keeps_unused: bool = False
    written: bool = False


def vendor_roots(
    roots: Iterable[Root], options: RunOptions, progress: Progress, *, repair: bool = False
) -> list[VendoredRoot]:
    """Update the vendored stores of the given projects.

    Nothing is written if any artifact of any project cannot be fetched or verified. With `repair`,
    damaged artifacts are fetched again and an invalid index file is rebuilt.
    """
    results = [_compare_store(root, options, progress, fetch=True, repair=repair) for root in roots]
    if any(result.entries is None for result in results):
        return results
    for result in results:
        if result.changed:
            progress("Writing")
            with translate_output_errors(result.root):
                write_store(result.root.directory, result.entries or (), result.packages, progress)
    return [replace(result, written=True) for result in results]


def check_vendored_roots(
    roots: Iterable[Root], options: RunOptions, progress: Progress
) -> list[VendoredRoot]:
    """Report missing, damaged and unused artifacts in the given projects, without using the network."""
    return [_compare_store(root, options, progress, fetch=False, repair=False) for root in roots]


def _compare_store(
    root: Root, options: RunOptions, progress: Progress, *, fetch: bool, repair: bool
) -> VendoredRoot:
    """Compare a project's vendored artifacts with its manifests. Without `fetch`, differences are errors."""
    if root.config is None:
        return VendoredRoot(root, root.diagnostics)
    if fetch:
        require_work_tree(root)
    with translate_output_errors(root):
        uses, names = _read_uses(root, root.config, options, progress), _list_store(root)
        try:
            index = read_index(root.files)
        except ArtifactError as failure:
            if not repair:
                problem = _diagnostic(INDEX_PATH, failure.message, hint=failure.hint)
                return VendoredRoot(root, (*root.diagnostics, replace(problem, reason=failure.reason)))
            index = {}
        if fetch and options.stdin is not None and index and not uses.known:
            # Such input usually means that the previous command in the shell pipeline failed.
            raise RenderError(
                f"stdin references no artifacts, so `vendor` would delete everything in `{STORE_DIRECTORY}`",
                "check the command that produced the input, or delete the directory yourself",
            )
        if fetch:
            outcomes = _fetch(root, root.config, options, uses.sources, progress, repair=repair)
        else:
            outcomes = _read_vendored(root.files, index, uses.sources)
        packages, failures = _verify(root, root.config, outcomes, index)

    used = {source_key(source) for source in uses.sources}
    entries = {key: entry for key, entry in index.items() if key in used or uses.source_errors}
    by_digest = {}
    for source, package in packages.items():
        entry = entries[source_key(source)] = IndexEntry(source_identity(source), tree_digest(package))
        by_digest[entry.digest] = package
    plan = _plan_store(root.files, names, entries.values(), by_digest)

    problems = [use.diagnostic(failures[use.source]) for use in uses.known if use.source in failures]
    if not fetch:
        problems += _report_unused(plan, index, entries)
        problems = problems or list(_report_stale_files(plan, root.files))
    problems += escalate_warnings(_report_unmanaged(plan), strict=options.strict)
    blocked = any(diagnostic.is_error for diagnostic in (*root.diagnostics, *problems))
    return VendoredRoot(
        root,
        tuple(deduplicate([*root.diagnostics, *uses.source_errors, *problems])),
        tuple(_list_artifacts(index, entries, by_digest, failures, plan)),
        tuple(f"{STORE_DIRECTORY}/{name}" for name in sorted({*plan.contents, *plan.files, *plan.removed})),
        None if blocked else tuple(entries.values()),
        by_digest,
        keeps_unused=bool(uses.source_errors),
    )


def _read_uses(root: Root, config: RenderConfig, options: RunOptions, progress: Progress) -> ArtifactUses:
    """Find the artifacts that the manifests reference. Record unreadable manifests in `source_errors`."""
    progress("Reading manifests")
    with read_sources(root, config, use_cache=options.use_cache) as (sources, decode):
        uses = find_artifact_uses(sources.documents, decode)
    unread = (
        diagnostic
        for diagnostic in sources.diagnostics
        if diagnostic.is_error or diagnostic.reason is Reason.SOURCE_UNREADABLE
    )
    return replace(uses, source_errors=(*unread, *uses.source_errors))


def _list_store(root: Root) -> set[str]:
    """Return the names directly in `.kagent/artifacts`, in the working tree, the Git index or a commit."""
    if isinstance(root.files, WorkTree):  # which, unlike Git, can have empty directories
        with DiskOutput(root.directory, STORE_DIRECTORY, max_depth=1) as directory:
            return {entry.path for entry in directory.entries()}
    paths = root.files.files(STORE_DIRECTORY, hidden=True).paths
    return {path.removeprefix(f"{STORE_DIRECTORY}/").partition("/")[0] for path in paths}


def _fetch(
    root: Root,
    config: RenderConfig,
    options: RunOptions,
    sources: Sequence[ArtifactSource],
    progress: Progress,
    *,
    repair: bool,
) -> _Outcomes:
    """Fetch the artifacts. With `repair`, retry failed ones without using their vendored copy."""
    outcomes = dict(fetch_artifacts(root, config, options, sources, progress))
    failed = [source for source, outcome in outcomes.items() if isinstance(outcome, ArtifactError)]
    if repair and failed:
        outcomes.update(fetch_artifacts(root, config, options, failed, progress, skip_vendored=True))
    return outcomes


def _read_vendored(
    files: Reader, index: Mapping[str, IndexEntry], sources: Iterable[ArtifactSource]
) -> _Outcomes:
    store = VendoredStore(files, {key: entry.digest for key, entry in index.items()})
    outcomes: dict[ArtifactSource, Package | ArtifactError] = {}
    for source in sources:
        try:
            outcomes[source] = store.get(source) or ArtifactError(
                Reason.ARTIFACT_NOT_VENDORED,
                f"{format_source(source)} is not in `{STORE_DIRECTORY}`",
                hint=f"run `kagent-render vendor`, then `git add --force {STORE_DIRECTORY}`",
            )
        except ArtifactError as failure:
            outcomes[source] = failure
    return outcomes


def _verify(
    root: Root, config: RenderConfig, outcomes: _Outcomes, index: Mapping[str, IndexEntry]
) -> tuple[dict[ArtifactSource, Package], dict[ArtifactSource, ArtifactError]]:
    """Return the artifacts that passed verification, and the errors of those that did not."""
    with open_output(root, config.output) as output:
        locked = read_locked_selections(output)
    packages, failures = {}, {}
    for source, outcome in outcomes.items():
        if isinstance(outcome, ArtifactError):
            failures[source] = outcome
            continue
        try:
            check_vendorable(source, outcome)
            _verify_against_index(source, outcome, index.get(source_key(source)))
            verify_against_locks(source, outcome, locked.get(source_key(source), ()))
        except ArtifactError as failure:
            failures[source] = failure
        else:
            packages[source] = outcome
    return packages, failures


def _verify_against_index(source: ArtifactSource, package: Package, entry: IndexEntry | None) -> None:
    """Raise `ArtifactError` if an artifact's digest is not the one recorded when it was vendored.

    This stops `vendor --repair` from replacing a damaged copy with different content.
    """
    actual = tree_digest(package)
    if entry is not None and entry.digest != actual:
        raise ArtifactError(
            Reason.ARTIFACT_DIGEST_MISMATCH,
            f"{format_source(source)} does not match the index of the vendored store:"
            f" expected `{entry.digest}`, got `{actual}`",
            hint="check the source for tampering, or restore the index from Git if it was edited;"
            " to accept the new content, delete the index entry",
        )


@dataclass(frozen=True, slots=True)
class _StorePlan:
    """The changes that bring `.kagent/artifacts/` up to date. Names are relative to that directory.

    Attributes:
        contents: The `sha256-<hex>` directories to write.
        files: The new content of `.gitattributes` and `index.yaml` if it differs. None deletes the file.
        removed: Unused content directories and leftover temporary files.
        unmanaged: Unrecognized files, which are left alone.
    """

    contents: Mapping[str, Package]
    files: Mapping[str, bytes | None]
    removed: Sequence[str]
    unmanaged: Sequence[str]


def _plan_store(
    files: Reader, names: Collection[str], entries: Collection[IndexEntry], packages: Mapping[str, Package]
) -> _StorePlan:
    wanted = {
        ATTRIBUTES_NAME: ATTRIBUTES if entries else None,
        INDEX_NAME: dump_index(entries) if entries else None,
    }
    managed = {name for name in names if _CONTENT.fullmatch(name) or _TEMPORARY.fullmatch(name)}
    return _StorePlan(
        {
            content_name(digest): package
            for digest, package in packages.items()
            if not is_intact(files, digest)
        },
        {name: data for name, data in wanted.items() if _read_optional(files, name) != data},
        sorted(managed - {content_name(entry.digest) for entry in entries}),
        sorted({*names} - managed - wanted.keys()),
    )


def _read_optional(files: Reader, name: str) -> bytes | None:
    try:
        return files.read(f"{STORE_DIRECTORY}/{name}")
    except ReadError:
        return None


def _list_artifacts(
    index: Mapping[str, IndexEntry],
    entries: Mapping[str, IndexEntry],
    packages: Mapping[str, Package],
    failures: Iterable[ArtifactSource],
    plan: _StorePlan,
) -> Iterator[VendoredArtifact]:
    """Yield every artifact that is in `index`, `entries` or `failures`, sorted by source."""
    failed = {source_key(source): source for source in failures}
    for key in sorted({*index, *entries, *failed}):
        entry = entries.get(key) or index.get(key)
        if entry is None:
            yield VendoredArtifact(failed[key], ArtifactState.MISSING, None, None)
            continue
        if key not in index:
            state = ArtifactState.MISSING
        elif key not in entries:
            state = ArtifactState.UNUSED
        elif key in failed or content_name(entry.digest) in plan.contents:
            state = ArtifactState.DAMAGED
        else:
            state = ArtifactState.KEPT
        package = packages.get(entry.digest)
        size = sum(len(file.data) for file in package.files.values()) if package else None
        yield VendoredArtifact(parse_safe_identity(entry.identity), state, entry.digest, size)


def write_store(
    project: Path, entries: Collection[IndexEntry], packages: Mapping[str, Package], progress: Progress
) -> None:
    """Make `.kagent/artifacts` contain exactly `entries`. `packages` has their files, by digest.

    New artifacts are written first, then the index is replaced, and unused artifacts are removed last. The
    index therefore never refers to a partially written artifact, even if the process is killed.

    Raises:
        OutputError: The directory cannot be written.
    """
    with (
        DiskOutput(project, STORE_DIRECTORY, max_depth=1) as directory,
        lock_output(directory, lambda: progress("Waiting for another kagent-render")),
    ):
        # Plan while holding the lock, because another process may have written in the meantime.
        names = {entry.path for entry in directory.entries()}
        plan = _plan_store(WorkTree(project), names, entries, packages)
        for name in filter(_TEMPORARY.fullmatch, plan.removed):
            directory.remove_tree(name)
        for name, package in plan.contents.items():
            if name in names:
                _remove_content(name, directory)
            for path, file in package.files.items():
                directory.create(f"{temporary_path(name)}/{path}", file.data, executable=file.executable)
            directory.replace(temporary_path(name), name)
        for name, data in plan.files.items():
            if data is None:
                directory.remove(name)
            else:
                directory.write(name, data)
        for name in filter(_CONTENT.fullmatch, plan.removed):
            _remove_content(name, directory)


def _remove_content(name: str, directory: DiskOutput) -> None:
    # Rename first, so that an interrupted removal never leaves partial content under a digest's name.
    directory.replace(name, temporary_path(name))
    directory.remove_tree(temporary_path(name))


def _report_unused(
    plan: _StorePlan, index: Mapping[str, IndexEntry], wanted: Collection[str]
) -> Iterator[Diagnostic]:
    for entry in (index[key] for key in sorted(index) if key not in wanted):
        source = parse_safe_identity(entry.identity)
        described = format_source(source) if source is not None else "an invalid source"
        yield _diagnostic(INDEX_PATH, f"{described} is vendored, but no AgentTemplate uses it", entry.line)
    listed = {content_name(entry.digest) for entry in index.values()}
    for path in (f"{STORE_DIRECTORY}/{name}" for name in plan.removed if name not in listed):
        yield _diagnostic(path, f"`{path}` is not listed in `{INDEX_PATH}`")


def _report_stale_files(plan: _StorePlan, files: Reader) -> Iterator[Diagnostic]:
    for name, wanted in plan.files.items():
        path, found = f"{STORE_DIRECTORY}/{name}", _read_optional(files, name)
        if found is None:
            yield _diagnostic(path, f"`{path}` is missing")
        elif wanted is None:
            yield _diagnostic(path, f"`{path}` is no longer needed, because no artifacts are vendored")
        else:
            line = find_first_differing_line(wanted, found)
            yield _diagnostic(path, f"`{path}` was edited by hand, starting at line {line}", line)


def _report_unmanaged(plan: _StorePlan) -> Iterator[Diagnostic]:
    message = f"this path in `{STORE_DIRECTORY}` is not managed by `kagent-render vendor`, which ignores it"
    for name in plan.unmanaged:
        warning = _diagnostic(f"{STORE_DIRECTORY}/{name}", message, hint="move it out of that directory")
        yield replace(warning, severity=Severity.WARNING)


def _diagnostic(
    path: str,
    message: str,
    line: int = 1,
    hint: str | None = "run `kagent-render vendor` and commit the result",
) -> Diagnostic:
    position = SourcePosition(path, line, 1)
    return Diagnostic(Reason.STORE_DRIFT, message, hint=hint, source=position, sensitive=True)
