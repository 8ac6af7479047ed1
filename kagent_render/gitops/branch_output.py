"""Plan the file changes that bring an output branch up to date with a source commit.

For each pair and PlatformAgent, the branch also has a file in `.kagent/rendered-from/` (a `SourceRecord`)
that names its source commit and output directory. These files reveal output left behind by a project that was
moved or deleted.
"""

from __future__ import annotations

import dataclasses
import re
import stat
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from dulwich.objects import Commit, ObjectID, ShaFile, Tree
from dulwich.repo import Repo

from kagent_render.api.paths import BRANCH_CONFIG, LOCK
from kagent_render.api.source_identity import abbreviate_hashes
from kagent_render.artifacts.store import STORE_DIRECTORY
from kagent_render.diagnostics.model import PairRef, PlatformAgentRef
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.fs import (
    CONFIG_FILE,
    MemoryFiles,
    MovedDirectory,
    OutputBlockedError,
    OutputEntry,
    OutputEntryKind,
    OutputError,
    Reader,
    ReadError,
    Subdirectory,
)
from kagent_render.git.repository import open_repository, translate_object_errors
from kagent_render.git.writer import ExecutableContent
from kagent_render.net import SizeLimits
from kagent_render.output.layout import (
    MAX_OUTPUT_DEPTH,
    Owner,
    classify_path,
    lock_path,
    manifest_path,
    owner_directory,
)
from kagent_render.output.plan import HEADER, OutputPlan, PairOutput, plan_output
from kagent_render.output.sync import compare_output
from kagent_render.pipeline.check import RootRun, plan_and_compare, prepare_root
from kagent_render.pipeline.guards import empty_output_error, removes_everything
from kagent_render.pipeline.options import Progress, RunOptions, network_guard
from kagent_render.pipeline.plan import find_orphans_in_use, find_other_target_manifests, uses_config_maps
from kagent_render.pipeline.render import can_write, report_failure, report_plan
from kagent_render.pipeline.results import RootReport
from kagent_render.pipeline.roots import Root
from kagent_render.pipeline.usage import check_in_use, names_in_use
from kagent_render.source.config import config_path, output_path, rank_previous_outputs
from kagent_render.source.objects import read_objects
from kagent_render.source.parsing import IN_USE_DIRECTORY, MANIFEST_SUFFIXES
from kagent_render.source.readers import GitRevision
from kagent_render.target.registry import newest_target

RECORD_DIRECTORY: Final = ".kagent/rendered-from"
"""The directory, relative to the project root, that records which commit each agent was rendered from."""

MAX_RECORD_BYTES: Final = 64 * 1024
_MAX_MANIFEST_BYTES: Final = 16 * 1024 * 1024

_API_VERSION: Final = "render.kagent.dev/v1alpha1"
_KIND: Final = "RenderedFrom"
_COMMIT: Final = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_RECORD_PATH: Final = re.compile(
    rf"(?:(?P<root>.+)/)?{re.escape(RECORD_DIRECTORY)}/(?P<owner>[^/]+/[^/]+/[^/]+)\.yaml"
)


@dataclass(frozen=True, slots=True)
class SourceRecord:
    """The source commit that last changed the output of a pair or PlatformAgent.

    Attributes:
        output: The root's output directory at that commit.
        revision: The prepared revision, or None if the pair was removed but is still in use.
    """

    commit: str
    output: str
    revision: str | None


@dataclass(frozen=True, slots=True)
class RecordLocation:
    """The project root and the pair or PlatformAgent that a file in `.kagent/rendered-from/` describes."""

    root: str
    owner: Owner


def record_path(owner: Owner) -> str:
    """Return the project-relative path of the file that records which commit an agent was rendered from."""
    return f"{RECORD_DIRECTORY}/{owner_directory(owner)}.yaml"


def parse_record_path(path: str) -> RecordLocation | None:
    """Return the project and agent for a file in `.kagent/rendered-from/`, or None for any other path."""
    match = _RECORD_PATH.fullmatch(path)
    location = classify_path(f"{match['owner']}/kustomization.yaml") if match else None
    if match is None or location is None or location.owner is None:
        return None
    return RecordLocation(match["root"] or "", location.owner)


def dump_record(owner: Owner, record: SourceRecord) -> bytes:
    """Return the YAML for the file that records which commit an agent was rendered from."""
    spec = {"commit": record.commit, "output": record.output}
    if record.revision is not None:
        spec["revision"] = record.revision
    document = {
        "apiVersion": _API_VERSION,
        "kind": _KIND,
        "metadata": {"namespace": owner.namespace, "name": _record_name(owner)},
        "spec": spec,
    }
    return (HEADER + dump_yaml(document)).encode()


def read_record(text: bytes) -> SourceRecord | None:
    """Parse a file in `.kagent/rendered-from/`, which names the source commit of an agent's output.

    Return None if the file is invalid or lacks the "Written by kagent-render" header.
    """
    if not text.startswith(HEADER.encode()):
        return None
    try:
        values = [document.value for document in read_yaml(text)]
    except YAMLInvalidError:
        return None
    return _decode_record(values[0]) if len(values) == 1 else None


def _decode_record(value: Any) -> SourceRecord | None:
    if not isinstance(value, dict) or value.get("kind") != _KIND or value.get("apiVersion") != _API_VERSION:
        return None
    spec = value.get("spec")
    spec = spec if isinstance(spec, dict) else {}
    commit, output, revision = spec.get("commit"), spec.get("output"), spec.get("revision")
    if not isinstance(commit, str) or not _COMMIT.fullmatch(commit):
        return None
    if not isinstance(output, str) or not _is_safe_relative_path(output):
        return None
    if revision is not None and not isinstance(revision, str):
        return None
    return SourceRecord(commit, output, revision)


def _is_safe_relative_path(path: str) -> bool:
    return path.isprintable() and all(part not in ("", ".", "..") for part in path.split("/"))


def _record_name(owner: Owner) -> str:
    if isinstance(owner, PlatformAgentRef):
        return owner.name
    assert isinstance(owner, PairRef)
    return f"{owner.template}-{owner.harness}"


class TreeOutputReader:
    """Reads an output directory from a Git tree. A missing directory is treated as empty.

    Symlinks, submodules and directories at `max_depth` are listed but not followed.

    Raises:
        OutputBlockedError: The output path or one of its parents is not a directory.
        OutputError: A Git object cannot be read.
    """

    def __init__(
        self, repository: Repo, tree: ObjectID | None, output: str, max_depth: int = MAX_OUTPUT_DEPTH
    ) -> None:
        self._repository = repository
        self._output = output
        self._max_depth = max_depth
        self._blobs: dict[str, ObjectID] = {}
        self._entries = list(self._list(self._open(tree), "")) if tree is not None else []

    def entries(self) -> list[OutputEntry]:
        """List the directory recursively."""
        return self._entries

    def read(self, path: str, limit: int) -> bytes:
        """Return the first `limit` bytes of a file."""
        data: bytes = self._object(self._blobs[path], path).as_raw_string()
        return data[:limit]

    def _open(self, tree: ObjectID) -> ObjectID | None:
        """Return the tree ID of the output directory, or None if it does not exist."""
        current = tree
        walked: list[str] = []
        for name in self._output.split("/") if self._output else ():
            walked.append(name)
            entries = {item.path: item for item in self._tree(current, "").items()}
            entry = entries.get(name.encode())
            if entry is None:
                return None
            if not stat.S_ISDIR(entry.mode):
                raise OutputBlockedError(
                    "/".join(walked), "is not a directory on the branch", "remove it from the branch"
                )
            current = entry.sha
        return current

    def _list(self, tree: ObjectID | None, path: str) -> Iterator[OutputEntry]:
        for item in self._tree(tree, path).items() if tree is not None else ():
            child = _join_path(path, item.path)
            if stat.S_ISREG(item.mode):
                self._blobs[child] = item.sha
                yield OutputEntry(child)
            elif not stat.S_ISDIR(item.mode) or child.count("/") + 1 >= self._max_depth:
                yield OutputEntry(child, OutputEntryKind.OTHER)
            else:
                yield from self._list(item.sha, child)

    def _tree(self, identifier: ObjectID, path: str) -> Tree:
        tree = self._object(identifier, path)
        if not isinstance(tree, Tree):
            raise OutputError(self._full_path(path), "has a corrupt Git object")
        return tree

    def _object(self, identifier: ObjectID, path: str) -> ShaFile:
        try:
            with translate_object_errors(self._repository, path):
                return self._repository.object_store[identifier]
        except ReadError as error:
            raise OutputError(self._full_path(path), error.problem) from None

    def _full_path(self, path: str) -> str:
        return "/".join(part for part in (self._output, path) if part)


def _join_path(prefix: str, name: bytes) -> str:
    readable = name.decode(errors="replace")
    return f"{prefix}/{readable}" if prefix else readable


@dataclass(frozen=True, slots=True)
class SourceCommit:
    """The commit to render and its selected projects.

    `selected_path` is the command's PATH argument, relative to the repository.
    """

    commit: str
    files: Reader
    roots: Sequence[Root]
    selected_path: str

    def has_root(self, path: str) -> bool:
        """Check whether `path` is a project root in this commit."""
        return self.files.exists(config_path(path))


@dataclass(frozen=True, slots=True)
class BranchTip:
    """The current content of an output branch. `commit` is None if the branch does not exist yet."""

    repository: Path
    commit: str | None
    files: Reader
    paths: tuple[str, ...]

    def open_directory(self, path: str) -> TreeOutputReader:
        """Open a directory on the branch."""
        opened = open_repository(self.repository)
        return TreeOutputReader(opened, self.read_tree_id(opened), path)

    def read_tree_id(self, repository: Repo) -> ObjectID | None:
        """Return the ID of the commit's top-level tree, or None if there is no commit."""
        if self.commit is None:
            return None
        commit = repository[ObjectID(self.commit.encode("ascii"))]
        assert isinstance(commit, Commit)
        return ObjectID(commit.tree)


def open_tip(repository: Path, commit: str | None) -> BranchTip:
    """Open the files of a branch tip. Raises RepositoryError if they cannot be read."""
    if commit is None:
        return BranchTip(repository, None, MemoryFiles({}), ())
    files = GitRevision(repository, commit)
    return BranchTip(repository, commit, files, files.files(hidden=True).paths)


@dataclass(frozen=True, slots=True)
class BranchUpdate:
    """The planned changes to an output branch.

    Attributes:
        changes: New file contents by repository path. None deletes the file.
        subjects: One line per changed agent, for the commit message.
        blocked: Errors prevent the commit.
    """

    reports: tuple[RootReport, ...]
    changes: Mapping[str, bytes | None]
    subjects: tuple[str, ...]
    blocked: bool


def plan_branch_update(
    tip: BranchTip,
    source: SourceCommit,
    options: RunOptions,
    progress: Progress,
    *,
    keep_going: bool,
    allow_empty: bool = False,
) -> BranchUpdate:
    """Render the projects of a source commit, and return the changes to make on the output branch."""
    directories = find_abandoned_outputs(tip, source)
    # The CLI cannot guard the whole command, because the other steps run the `git` program.
    with network_guard(enabled=options.offline):
        planned = [
            _plan_root(
                tip,
                root,
                _previous_directories(root, tip, directories),
                options,
                progress,
                keep_going=keep_going,
            )
            for root in source.roots
        ]
    reports = tuple(item.report for item in planned)
    if any(item.plan is None for item in planned):
        return BranchUpdate(reports, {}, (), blocked=True)
    cleanups = [_plan_cleanup(item, tip, source, planned) for item in directories]
    if not allow_empty:
        for directory in _find_emptied(planned, directories, cleanups):
            raise empty_output_error(directory, "commit")
    update = _combine_plans(planned, cleanups, source.commit)
    copies: dict[str, Reader | None] = {item.root_path: None for item in directories}
    copies |= {it.report.root.repo_path: it.report.root.files for it in planned if it.plan and it.plan.files}
    changes = dict(
        change for root, files in copies.items() for change in _copy_server_inputs(tip, root, files)
    )
    return dataclasses.replace(update, changes={**update.changes, **changes})


def _find_emptied(
    planned: Sequence[_RootPlan], abandoned: Sequence[AbandonedOutput], cleanups: Sequence[Cleanup]
) -> Iterator[str]:
    """Yield the output directories that would lose all their agents, which needs `--allow-empty`.

    A directory does not count if its output is only moving to another path.
    """
    for item in planned:
        if item.run and removes_everything(item.run.planned.plan, item.run.drift.comparison):
            yield item.path(item.run.config.output)
    moved = {origin for item in planned if item.plan and item.plan.locks for origin in item.origins}
    for old, cleanup in zip(abandoned, cleanups, strict=True):
        if old.directory not in moved and any(path.endswith(f"/{LOCK}") for path in cleanup.changes):
            yield old.directory


def _copy_server_inputs(
    tip: BranchTip, root: str, source: Reader | None
) -> Iterator[tuple[str, bytes | None]]:
    """Yield (path, content) to copy a project's configuration and vendored skills to the branch.

    kagent-apply needs these files to run agents from the output branch. A content of None deletes an
    obsolete copy.
    """
    wanted = _read_server_inputs(source, CONFIG_FILE) if source else {}
    present = _read_server_inputs(Subdirectory(tip.files, root), BRANCH_CONFIG)
    for path in wanted.keys() | present.keys():
        new, old = wanted.get(path), present.get(path)
        if new != old or type(new) is not type(old):
            yield output_path(root, path), new


def _read_server_inputs(files: Reader, config: str) -> dict[str, bytes]:
    try:
        contents = {BRANCH_CONFIG: files.read(config)} if files.exists(config) else {}
        for path in files.files(STORE_DIRECTORY, hidden=True).paths:
            data = files.read(path, SizeLimits().content)
            contents[path] = ExecutableContent(data) if files.mode(path) == 0o755 else data
    except ReadError as error:
        raise OutputError(error.path, error.problem) from None
    return contents


@dataclass(frozen=True, slots=True)
class _RootPlan:
    """The planned output of one root.

    Attributes:
        plan: The files to write, or None if errors prevent writing.
        origins: Directories on the branch that may contain this root's output under an old path.
    """

    report: RootReport
    plan: OutputPlan | None = None
    run: RootRun | None = None
    origins: tuple[str, ...] = ()

    @property
    def directory(self) -> str | None:
        """The output directory, relative to the repository."""
        config = self.report.root.config
        return self.path(config.output) if config is not None else None

    def path(self, path: str) -> str:
        """Convert a path relative to the root into one relative to the repository."""
        return f"{self.report.root.repo_path}/{path}" if self.report.root.repo_path else path


def _previous_directories(
    root: Root, tip: BranchTip, abandoned: Iterable[AbandonedOutput]
) -> tuple[str, ...]:
    """Return the directories on the branch that may hold a project's output from before it was moved.

    The result is empty if the branch already has output at the current location.
    """
    if root.config is None or tip.files.files(output_path(root.repo_path, root.config.output)).paths:
        return ()
    return rank_previous_outputs(
        root.repo_path, [(directory.root_path, directory.output) for directory in abandoned]
    )


def _plan_cleanup(
    abandoned: AbandonedOutput, tip: BranchTip, source: SourceCommit, planned: Iterable[_RootPlan]
) -> Cleanup:
    if abandoned.directory in {item.directory for item in planned}:
        # Another root now writes to this directory, so delete only the old records.
        return Cleanup({}, (), dict.fromkeys(abandoned.records))
    successors = [item for item in planned if abandoned.directory in item.origins]
    moved = {pair for item in successors if item.run is not None for pair in item.run.planned.pairs}
    return _plan_removal(abandoned, tip, source, [item.report.root.repo_path for item in successors], moved)


def _plan_root(
    tip: BranchTip,
    root: Root,
    origins: tuple[str, ...],
    options: RunOptions,
    progress: Progress,
    *,
    keep_going: bool,
) -> _RootPlan:
    if root.config is None:
        return _RootPlan(RootReport(root, (), root.diagnostics, (), aborted=True))
    if tip.files.exists(config_path(root.repo_path)):
        raise RenderError(
            f"the branch contains `{printable(config_path(root.repo_path))}`, so it is not an output branch",
            "choose another branch; it will be created if it does not exist",
        )
    config = root.config
    directory = output_path(root.repo_path, config.output)
    files = MovedDirectory(tip.files, origins, directory) if origins else tip.files
    # Read the previous output from the branch, following a move so that retained revisions survive.
    root = dataclasses.replace(root, output_files=Subdirectory(files, root.repo_path))
    keep_going = keep_going and not origins  # the files of a failed pair would be lost in the move
    preparation = prepare_root(root, config, options, progress)
    progress("Comparing with the branch")
    output = tip.open_directory(directory)
    run = plan_and_compare(root, config, options, preparation, output)
    if not can_write(preparation, keep_going=keep_going):
        return _RootPlan(report_failure(run))
    blocked = run.blocked
    if keep_going and blocked:
        run = plan_and_compare(root, config, options, preparation, output, skip=blocked)
    report = report_plan(run, blocked, run.blockers, strict=options.strict)
    return _RootPlan(report, None if report.aborted else run.planned.plan, run, origins)


def _combine_plans(planned: Sequence[_RootPlan], cleanups: Sequence[Cleanup], source: str) -> BranchUpdate:
    """Combine the file changes of all projects into one update of the output branch.

    The files in `.kagent/rendered-from/`, which name the source commit, are updated only if some output
    changed.
    """
    changes: dict[str, bytes | None] = {}
    for cleanup in cleanups:
        changes.update(cleanup.changes)
    for item in planned:
        changes.update(_output_changes(item))
    reports = [item.report for item in planned]
    subjects = [f"{owner} removed" for cleanup in cleanups for owner in cleanup.owners]
    if changes:
        for cleanup in cleanups:
            changes.update(cleanup.records)
        for index, item in enumerate(planned):
            records = {item.path(path): text for path, text in _record_changes(item, source)}
            paths = [*_output_changes(item), *records]
            start = len(item.path(""))
            reports[index] = dataclasses.replace(item.report, changed=sorted(path[start:] for path in paths))
            changes.update(records)
            subjects += _describe_changes(item)
    return BranchUpdate(tuple(reports), changes, tuple(subjects), blocked=False)


def _output_changes(item: _RootPlan) -> dict[str, bytes | None]:
    run, plan = item.run, item.plan
    assert run is not None
    assert plan is not None
    comparison, files = run.drift.comparison, plan.files
    changed = {path: files.get(path) for path in (*comparison.stale, *comparison.leftovers)}
    return {item.path(f"{run.config.output}/{path}"): content for path, content in changed.items()}


def _changed_owners(item: _RootPlan) -> set[Owner]:
    assert item.run is not None
    locations = (classify_path(path) for path in item.run.drift.comparison.stale)
    return {location.owner for location in locations if location is not None and location.owner is not None}


def _record_changes(item: _RootPlan, source: str) -> Iterator[tuple[str, bytes | None]]:
    """Yield (path, content) for the files that record which commit each agent was rendered from.

    A file is written if the agent's output changed or the file is missing or invalid. For a removed agent the
    content is None, which deletes the file.
    """
    run, plan = item.run, item.plan
    assert run is not None
    assert plan is not None
    changed = _changed_owners(item)
    owners = _planned_owners(plan)
    for owner in sorted(owners, key=str):
        path = record_path(owner)
        if owner in changed or _existing_record(run.root, path) is None:
            yield (
                path,
                dump_record(owner, SourceRecord(source, run.config.output, _owner_revision(run, owner))),
            )
    for owner in changed - owners - plan.kept:
        if _existing_record(run.root, record_path(owner)) is not None:
            yield record_path(owner), None


def _planned_owners(plan: OutputPlan) -> set[Owner]:
    locations = (classify_path(path) for path in plan.files)
    return {location.owner for location in locations if location is not None and location.owner is not None}


def _existing_record(root: Root, path: str) -> SourceRecord | None:
    try:
        return read_record(root.output_files.read(path, MAX_RECORD_BYTES))
    except ReadError:
        return None


def _owner_revision(run: RootRun, owner: Owner) -> str | None:
    if isinstance(owner, PairRef):
        locked = run.planned.pairs.get(owner)
        return locked.revision if locked is not None else None
    agent = run.agents.get(owner)
    return agent.lock.revision if agent is not None else None


def _describe_changes(item: _RootPlan) -> list[str]:
    run, plan = item.run, item.plan
    assert run is not None
    assert plan is not None
    return [_describe_change(run, plan.locks, owner) for owner in sorted(_changed_owners(item), key=str)]


def _describe_change(run: RootRun, locks: Collection[str], owner: Owner) -> str:
    if lock_path(owner) not in locks:
        return f"{owner} removed"
    return f"{owner} {abbreviate_hashes(_owner_revision(run, owner) or '')}"


@dataclass(frozen=True, slots=True)
class Cleanup:
    """The changes that clear an output directory that its project no longer uses.

    `owners` are the pairs and PlatformAgents being removed, and `records` are the files to delete from
    `.kagent/rendered-from/`.
    """

    changes: Mapping[str, bytes | None]
    owners: tuple[Owner, ...]
    records: Mapping[str, None]


@dataclass(frozen=True, slots=True)
class AbandonedOutput:
    """A directory on the output branch whose project was deleted, moved or changed `spec.output`.

    `records` maps each file in `.kagent/rendered-from/` that names this directory to the pair or
    PlatformAgent that the file describes.
    """

    root_path: str
    output: str
    records: Mapping[str, Owner]

    @property
    def directory(self) -> str:
        """The output directory, relative to the repository."""
        return output_path(self.root_path, self.output)


def find_abandoned_outputs(tip: BranchTip, source: SourceCommit) -> list[AbandonedOutput]:
    """Find the directories on the output branch that a project once rendered to but no longer uses.

    Only the projects that the command's PATH selects are considered.
    """
    current = {(root.repo_path, root.config.output) for root in source.roots if root.config is not None}
    rendered = {root.repo_path for root in source.roots}
    by_output: dict[tuple[str, str], dict[str, Owner]] = {}
    for path, location, output in _read_records(tip):
        gone = location.root in rendered or (
            _is_selected(location.root, source.selected_path) and not source.has_root(location.root)
        )
        if gone and (location.root, output) not in current:
            by_output.setdefault((location.root, output), {})[path] = location.owner
    return [AbandonedOutput(*key, records) for key, records in sorted(by_output.items())]


def _read_records(tip: BranchTip) -> Iterator[tuple[str, RecordLocation, str]]:
    for path in tip.paths:
        location = parse_record_path(path)
        if location is None:
            continue
        try:
            record = read_record(tip.files.read(path, MAX_RECORD_BYTES))
        except ReadError:
            continue
        if record is not None:
            yield path, location, record.output


def _is_selected(root_path: str, selected_path: str) -> bool:
    """Return whether a project's directory equals, contains or is inside the PATH argument."""
    return (
        not selected_path
        or not root_path
        or f"{root_path}/".startswith(f"{selected_path}/")
        or f"{selected_path}/".startswith(f"{root_path}/")
    )


def _plan_removal(
    abandoned: AbandonedOutput,
    tip: BranchTip,
    source: SourceCommit,
    successors: Collection[str],
    moved: Collection[Owner],
) -> Cleanup:
    """Return the changes that clear the old output directory of a moved or deleted project.

    ActorTemplates that running instances need are kept. They are looked up in `.kagent/in-use/`, in the
    old project directory and in its possible new directories, `successors`. The pairs in `moved` are
    rendered at the new location, so all their old files are deleted.
    """
    prefix = abandoned.directory
    directory = tip.open_directory(prefix)
    in_use = _collect_in_use(source, {abandoned.root_path, *successors})
    needed = find_orphans_in_use(directory, moved, in_use)
    manifests = {
        pair: {name: directory.read(manifest_path(pair, name), _MAX_MANIFEST_BYTES) for name in names}
        for pair, names in needed.items()
    }
    plan = plan_output([_retained_output(pair, kept) for pair, kept in manifests.items()])
    comparison, files = compare_output(plan, directory), plan.files
    changed = (*comparison.stale, *comparison.leftovers)
    owners = {location.owner for path in changed if (location := classify_path(path)) and location.owner}
    records = {path: None for path, owner in abandoned.records.items() if owner not in manifests}
    return Cleanup(
        {f"{prefix}/{path}": files.get(path) for path in changed}, tuple(sorted(owners, key=str)), records
    )


def _retained_output(pair: PairRef, manifests: Mapping[str, bytes]) -> PairOutput:
    """Build the output that keeps the in-use ActorTemplates of a removed pair.

    The Substrate API version is inferred from those ActorTemplates, because the project's old
    `kagent-render.yaml` is not available.
    """
    target = newest_target(manifests.values())
    others = find_other_target_manifests(manifests, target)
    return PairOutput(pair, None, {}, manifests, packaged=uses_config_maps(target), other_target=others)


def _collect_in_use(source: SourceCommit, root_paths: Collection[str]) -> dict[str, frozenset[str]]:
    in_use: dict[str, frozenset[str]] = {}
    for root_path in root_paths:
        for namespace, names in _read_in_use(Subdirectory(source.files, root_path)).items():
            in_use[namespace] = in_use.get(namespace, frozenset()) | names
    return in_use


def _read_in_use(reader: Reader) -> dict[str, frozenset[str]]:
    """Return the ActorTemplate names listed in `.kagent/in-use/`, by namespace.

    This needs no `kagent-render.yaml`, so it also works after that file was deleted.
    """
    documents = []
    for path in reader.files(IN_USE_DIRECTORY).paths:
        if path.endswith(MANIFEST_SUFFIXES):
            try:
                documents += read_objects(path, reader.read(path))
            except (ReadError, YAMLInvalidError):
                raise _invalid_in_use_error(path) from None
    for diagnostic in check_in_use(documents):
        raise _invalid_in_use_error(
            diagnostic.source.path if diagnostic.source is not None else IN_USE_DIRECTORY
        )
    return names_in_use(documents)


def _invalid_in_use_error(path: str) -> RenderError:
    return RenderError(
        f"cannot determine which ActorTemplates are in use: `{printable(path)}` is invalid",
        "fix the file, or delete it if no instances are running",
    )
