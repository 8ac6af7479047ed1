"""How an output folder differs from its plan.

Writes a plan so that a kill at any point leaves every lock with its manifests.

Manifests come first, then locks, each in one step; then kustomizations from the deepest up, so that none
ever names a folder that is not there; then what is no longer listed goes. The next run finds the rest.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kagent_render.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.fs import OutputBlockedError, OutputEntryKind
from kagent_render.output.layout import (
    FileRole,
    classify_path,
    owner_directory,
    temporary_path,
    temporary_target,
)
from kagent_render.output.plan import HEADER

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kagent_render.fs import OutputDirectory, OutputEntry, OutputReader
    from kagent_render.output.layout import Owner
    from kagent_render.output.plan import OutputPlan


BLOCKING: Final = "stands where kagent-render writes a file or a folder"

# A folder is known as ours by its lock or its manifests, so these last ones go last.
_REMOVAL_ORDER: Final = (FileRole.LOCK, FileRole.KUSTOMIZATION, FileRole.MANIFEST, FileRole.ATTRIBUTES)


@dataclass(frozen=True, slots=True)
class Comparison:
    """Paths below the output folder, sorted; each in one place.

    `orphaned` are files of ours that should be gone, `leftovers` what a killed run left, `foreign` what is
    not ours and stays, `blocking` what stands where a planned file or its folder should be.
    """

    missing: tuple[str, ...] = ()
    changed: tuple[str, ...] = ()
    unchanged: tuple[str, ...] = ()
    orphaned: tuple[str, ...] = ()
    leftovers: tuple[str, ...] = ()
    unmanaged: tuple[str, ...] = ()
    blocking: tuple[str, ...] = ()
    empty_directories: tuple[str, ...] = ()

    @property
    def stale(self) -> tuple[str, ...]:
        """Every path that writing the plan would change."""
        return tuple(sorted((*self.missing, *self.changed, *self.orphaned)))


def compare_output(plan: OutputPlan, output: OutputReader) -> Comparison:
    """Hold a folder against its plan; only planned files and shared files of ours are read."""
    entries = sorted(output.entries(), key=lambda entry: entry.path)
    planned = plan.files
    existing = {entry.path for entry in entries if entry.kind is OutputEntryKind.FILE}
    present = [path for path in planned if path in existing]
    unchanged = {path for path in present if _has_content(output, path, planned[path])}
    blocking = set(_find_blocking(plan, planned, entries))
    unplanned = _classify_unplanned(plan, output, sorted(existing - planned.keys() - blocking))
    others = {entry.path for entry in entries if entry.kind is OutputEntryKind.OTHER} - blocking
    return Comparison(
        missing=tuple(path for path in planned if path not in existing),
        changed=tuple(path for path in present if path not in unchanged),
        unchanged=tuple(path for path in present if path in unchanged),
        orphaned=tuple(unplanned.orphaned),
        leftovers=tuple(unplanned.leftovers),
        unmanaged=tuple(sorted({*unplanned.unmanaged, *others})),
        blocking=tuple(sorted(blocking)),
        empty_directories=tuple(
            entry.path for entry in entries if entry.kind is OutputEntryKind.EMPTY_DIRECTORY
        ),
    )


def report_unmanaged(
    comparison: Comparison, output: str, severity: Severity = Severity.ERROR
) -> list[Diagnostic]:
    """One OutputDrift for each thing in the output folder that is not ours; `output` is the folder's path.

    What stands in the way is an error; the severity of what merely stands there is the caller's.
    """
    unmanaged = [
        _report_drift(
            f"{output}/{path}",
            "is not written by kagent-render",
            "move it out of the output folder",
            severity,
        )
        for path in comparison.unmanaged
    ]
    blocking = [_report_drift(f"{output}/{path}", BLOCKING, "remove it") for path in comparison.blocking]
    return unmanaged + blocking


def _report_drift(path: str, problem: str, hint: str, severity: Severity = Severity.ERROR) -> Diagnostic:
    info = SourcePosition(path, 1, 1)
    return Diagnostic(
        Reason.OUTPUT_DRIFT, f"`{path}` {problem}", severity=severity, hint=hint, source=info, sensitive=True
    )


@dataclass(frozen=True, slots=True)
class _Unplanned:
    orphaned: list[str]
    leftovers: list[str]
    unmanaged: list[str]


def _classify_unplanned(plan: OutputPlan, output: OutputReader, paths: list[str]) -> _Unplanned:
    """Sort out files that no plan names; a file is ours by its shape and by what stands beside it."""
    managed = _managed_owners(plan, paths)
    unplanned = _Unplanned([], [], [])
    for path in paths:
        info = classify_path(path)
        if temporary_target(path) is not None:
            unplanned.leftovers.append(path)
        elif info is None:
            unplanned.unmanaged.append(path)
        elif info.owner is None:
            shared = _has_content(output, path, HEADER.encode(), prefix_only=True)
            (unplanned.orphaned if shared else unplanned.unmanaged).append(path)
        elif info.owner not in plan.kept:
            (unplanned.orphaned if info.owner in managed else unplanned.unmanaged).append(path)
    return unplanned


def _managed_owners(plan: OutputPlan, paths: Iterable[str]) -> set[Owner]:
    """Whose folders are ours: planned, or with a lock or a manifest that is named as ours are."""
    infos = [classify_path(path) for path in (*plan.locks, *paths)]
    owning = (FileRole.LOCK, FileRole.MANIFEST)
    return {info.owner for info in infos if info and info.owner and info.role in owning}


def _has_content(output: OutputReader, path: str, content: bytes, *, prefix_only: bool = False) -> bool:
    return output.read(path, len(content) + (not prefix_only)) == content


def _find_blocking(plan: OutputPlan, planned: dict[str, bytes], entries: list[OutputEntry]) -> Iterator[str]:
    """A link or device at a planned path, anything at a folder of one, and what is below a planned path."""
    files = (*planned, *(f"{owner_directory(owner)}/*" for owner in plan.kept))
    directories = {directory for path in files for directory in _parent_directories(path)}
    for entry in entries:
        if entry.kind is OutputEntryKind.FILE and entry.path in planned:
            continue
        replaces_file = entry.path in planned
        replaces_directory = entry.path in directories and entry.kind is not OutputEntryKind.EMPTY_DIRECTORY
        if (
            replaces_file
            or replaces_directory
            or not planned.keys().isdisjoint(_parent_directories(entry.path))
        ):
            yield entry.path


def _parent_directories(path: str) -> list[str]:
    parts = path.split("/")
    return ["/".join(parts[:length]) for length in range(1, len(parts))]


@dataclass(frozen=True, slots=True)
class WriteResult:
    """What a run changed, as sorted paths."""

    created: tuple[str, ...]
    changed: tuple[str, ...]
    removed: tuple[str, ...]

    @property
    def paths(self) -> tuple[str, ...]:
        """Every path that was created, changed or removed."""
        return tuple(sorted((*self.created, *self.changed, *self.removed)))


def write_plan(plan: OutputPlan, output: OutputDirectory) -> WriteResult:
    """Make the folder hold what the plan says; only files that differ are written.

    Raises OutputBlockedError before anything is written where something stands in the way, and OutputError at
    the first failure of the folder itself.
    """
    comparison = compare_output(plan, output)
    if comparison.blocking:
        raise OutputBlockedError(comparison.blocking[0], BLOCKING, "remove it")
    for path in comparison.leftovers:
        output.remove(path)
    _write_files(plan, comparison, output)
    _remove_files(comparison, output)
    return WriteResult(comparison.missing, comparison.changed, comparison.orphaned)


def _write_files(plan: OutputPlan, comparison: Comparison, output: OutputDirectory) -> None:
    differing = {*comparison.missing, *comparison.changed}
    for files in (plan.manifests, plan.locks, plan.kustomizations, plan.attributes):
        for path in sorted(differing & files.keys(), key=_deepest_first):
            temporary = temporary_path(path)
            output.create(temporary, files[path])
            output.replace(temporary, path)


def _deepest_first(path: str) -> tuple[int, str]:
    return -path.count("/"), path


def _remove_files(comparison: Comparison, output: OutputDirectory) -> None:
    for path in sorted(comparison.orphaned, key=_removal_order):
        output.remove(path)
    _remove_directories((*comparison.orphaned, *comparison.leftovers), comparison.empty_directories, output)


def _removal_order(path: str) -> tuple[int, int, str]:
    info = classify_path(path)
    return _REMOVAL_ORDER.index(info.role) if info else 0, path.count("/"), path


def _remove_directories(removed: Iterable[str], empty: Iterable[str], output: OutputDirectory) -> None:
    """Remove what became empty, deepest first; Git knows no empty folders, so none of them is anyone's."""
    directories = {*empty}
    for path in (*removed, *empty):
        parts = path.split("/")
        directories.update("/".join(parts[:length]) for length in range(1, len(parts)))
    for directory in sorted(directories, key=_deepest_first):
        output.remove_directory(directory)
