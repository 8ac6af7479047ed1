"""The Git merge driver, which renders a conflicting output file from the merged source manifests.

Git passes a driver three versions of a file, but not the commits that they come from. The driver
therefore identifies the commits (`find_operation`), merges them in memory (`merge_trees`) and
renders the result (`render_merged`). If rendering fails, a kustomization is merged by applying the
entries that each branch added and removed. Any other file gets conflict markers.
"""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from kagent_render.agentplugin.lock import read_agent_lock
from kagent_render.diagnostics.model import Diagnostic, PairRef
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.fs import ReadError
from kagent_render.git.command import GitCommandError, GitRunner
from kagent_render.git.repository import RepositoryError, compute_blob_id, git_directory
from kagent_render.gitops.merge_setup import find_work_tree, is_hook_installed
from kagent_render.lock.io import LockProblem, read_lock
from kagent_render.lock.retention import read_history
from kagent_render.output.configmap import PAIR_ANNOTATION, build_generator
from kagent_render.output.layout import FileRole, Owner, PathInfo, classify_path
from kagent_render.output.plan import generator_kustomization_text, kustomization_text
from kagent_render.pipeline.check import RootRun, plan_and_compare, prepare_root
from kagent_render.pipeline.history import MergedHistory, follow_moved_output
from kagent_render.pipeline.options import RunOptions, network_guard, no_progress
from kagent_render.pipeline.roots import GitOutputReader, Root, find_merge_heads, open_roots
from kagent_render.source.config import RenderConfig, output_path
from kagent_render.source.parsing import MANIFEST_SUFFIXES
from kagent_render.source.readers import GitRevision

_HEX: Final = re.compile(r"[0-9a-f]{7,64}")
_PICK: Final = re.compile(r"(?:pick|reword|edit|fixup|squash|[prefs])\s+(?:-[cC]\s+)?([0-9a-f]{7,64})\b")
_MAX_REFS: Final = 500
_FIXED_IDENTITY: Final = {
    f"GIT_{role}_{what}": value
    for role in ("AUTHOR", "COMMITTER")
    for what, value in (("NAME", "kagent-render"), ("EMAIL", "none"), ("DATE", "2000-01-01T00:00:00Z"))
}
# Stops `git merge-tree` from calling this driver recursively. Git keeps our version of each lock instead.
_KEEP_OURS: Final = ("-c", "merge.kagent-render.driver=exit 0")


_RESOURCE_PREFIX: Final = "- "
_FILE_PREFIX: Final = "  - "
_PAIR_LINE: Final = f"      {PAIR_ANNOTATION}: "

_MAX_LABEL_CHARS = 120


@dataclass(frozen=True, slots=True)
class MergeResult:
    """Whether Git may accept the merged file, and an optional message for the user."""

    resolved: bool
    message: str = ""


@dataclass(frozen=True, slots=True)
class RenderedFile:
    """A file rendered from the merged manifests.

    Attributes:
        complete: The merged tree already contains every ActorTemplate that the file's agent needs.
        has_other_conflicts: Another file has conflicts, so Git will not run the `pre-merge-commit` hook,
            which writes missing ActorTemplates.
    """

    content: bytes
    complete: bool
    has_other_conflicts: bool = False


class UnmergeableError(RenderError):
    """The file cannot be rendered from the merged manifests."""


def merge_file(base: Path, ours: Path, theirs: Path, path: str, label: str) -> MergeResult:
    """Merge three versions of the output file at `path`, and write the result to `ours`.

    `label` is Git's conflict marker label for `theirs`, or "" if unknown. It helps to identify the
    commit that a rebase or cherry-pick is applying.
    """
    contents = _read_versions(base, ours, theirs)
    git = GitRunner(find_work_tree())
    location = _locate_in_output(path)
    if location is not None and location.owner is None and _try_list_merge(ours, location, contents):
        return MergeResult(resolved=True)  # a list of directories needs no rendering
    try:
        rendered = _render_file(git, path, location, contents, label)
    except UnmergeableError as problem:
        return _merge_without_rendering(git, ours, path, location, contents, str(problem))
    ours.write_bytes(rendered.content)
    if location is None or location.role is not FileRole.LOCK:
        return MergeResult(resolved=True)
    return _lock_status(git, location.owner, rendered)


def _read_versions(*paths: Path) -> FileVersions:
    try:
        base, ours, theirs = (path.read_bytes() for path in paths)
    except OSError as error:
        raise RenderError(f"cannot read a merge input: {error.strerror}") from None
    return FileVersions(base, ours, theirs)


def _locate_in_output(path: str) -> PathInfo | None:
    """Determine which kind of output file a repository path is, such as a pair's lock, or return None.

    The output directory is not known here, so each parent directory is tried in turn.
    """
    parts = path.split("/")
    locations = (classify_path("/".join(parts[start:])) for start in range(1, len(parts)))
    return next((location for location in locations if location is not None), None)


def _render_file(
    git: GitRunner, path: str, location: PathInfo | None, contents: FileVersions, label: str
) -> RenderedFile:
    if location is not None and location.role is FileRole.LOCK and location.owner is not None:
        for side, text in (("ours", contents.ours), ("theirs", contents.theirs)):
            _check_lock(side, text, path, location.owner)
    try:
        operation = find_operation(git, path, contents, find_merge_heads(git.repository), label)
        if operation is None:
            raise UnmergeableError("cannot determine which commits are being merged")
        merged = merge_trees(git, operation)
    except GitCommandError as error:
        raise UnmergeableError("; ".join((error.message, *error.lines[-1:]))) from None
    return render_merged(git.repository, operation, merged, path)


def _check_lock(side: str, text: bytes, path: str, owner: Owner) -> None:
    """Reject an invalid or edited lock, so that the merge does not silently overwrite it."""
    result = read_lock(text, path) if isinstance(owner, PairRef) else read_agent_lock(text, path)
    if isinstance(result, LockProblem):
        raise UnmergeableError(f"invalid lock ({side}): {result.diagnostic.message}")


def _lock_status(git: GitRunner, owner: Owner | None, rendered: RenderedFile) -> MergeResult:
    """Decide whether to tell Git that a lock's merge conflict is resolved after rendering it again.

    A merge driver can write only the conflicting file. The conflict therefore counts as resolved only if
    the ActorTemplates that the lock names already exist, or if the `pre-merge-commit` hook will write
    them.
    """
    message = f"rendered the lock of {owner} from the merged manifests"
    if rendered.complete:
        return MergeResult(resolved=True, message=message)
    is_git_merge = any(name.startswith("GITHEAD_") for name in os.environ)
    if is_git_merge and not rendered.has_other_conflicts and is_hook_installed(git):
        return MergeResult(
            resolved=True, message=f"{message}; the Git hook will write the other rendered files"
        )
    return MergeResult(resolved=False, message=f"{message}; its ActorTemplates still need to be written")


def _merge_without_rendering(
    git: GitRunner, ours: Path, path: str, location: PathInfo | None, contents: FileVersions, problem: str
) -> MergeResult:
    if location is not None and _try_list_merge(ours, location, contents):
        return MergeResult(resolved=True)
    name = str(location.owner) if location is not None and location.owner is not None else path
    labels = [f"{side} {name}{_revision_label(text)}" for side, text in
              (("ours", contents.ours), ("theirs", contents.theirs))]  # fmt: skip
    ours.write_bytes(format_conflict(git, contents, *labels))
    return MergeResult(resolved=False, message=f"cannot merge `{path}`: {problem}")


def _try_list_merge(ours: Path, location: PathInfo, contents: FileVersions) -> bool:
    """Merge a kustomization by applying the entries that each branch added and removed.

    Write the result to `ours` and return True. Return False if the file is not a kustomization or cannot
    be merged this way.
    """
    if location.role is not FileRole.KUSTOMIZATION:
        return False
    merged = merge_kustomizations(contents.base, contents.ours, contents.theirs)
    if merged is not None:
        ours.write_bytes(merged)
    return merged is not None


def _revision_label(text: bytes) -> str:
    history = read_history(text)
    return f" {history.current.revision[: len('sha256:') + 12]}" if history is not None else ""


@dataclass(frozen=True, slots=True)
class FileVersions:
    """The three versions of a file in a merge."""

    base: bytes
    ours: bytes
    theirs: bytes


@dataclass(frozen=True, slots=True)
class MergeOperation:
    """The commits that Git is combining.

    `base` is None for a true merge. For a cherry-pick, rebase or stash, `theirs` is the commit being applied
    and `base` is its parent.
    """

    ours: str
    theirs: str
    base: str | None = None

    @property
    def is_merge(self) -> bool:
        """Whether the resulting commit will have both sides as parents."""
        return self.base is None


@dataclass(frozen=True, slots=True)
class MergedTree:
    """A temporary commit containing the merge result, and the paths that have conflicts."""

    commit: str
    conflicts: tuple[str, ...]


def find_operation(
    git: GitRunner, path: str, contents: FileVersions, merged: Sequence[str], label: str
) -> MergeOperation | None:
    """Work out which commits Git is merging, rebasing or cherry-picking, or return None.

    Git gives a merge driver only the versions of one file, `contents`, so look for commits that have
    those versions at `path`. The commits in `merged`, from a running `git merge`, are tried first.
    `label` is Git's conflict marker label for the incoming side, which may start with a commit ID.
    """
    if "\n" in path:
        return None
    head = git.run("rev-parse", "--verify", "--quiet", "HEAD", accept=None).text
    candidates = [(commit, None) for commit in merged]
    picked = [(commit, f"{commit}^") for commit in dict.fromkeys(_candidate_commits(git, label))]
    names = [name for pair in (*candidates, *picked) for name in pair if name is not None]
    blobs = _BlobLookup(git, path, contents, [head, *names])
    if not blobs.has(head, contents.ours):
        return None
    for theirs, _ in candidates:
        if blobs.has(theirs, contents.theirs):
            return MergeOperation(head, theirs)
    for theirs, base in picked:
        if theirs != head and blobs.has(theirs, contents.theirs) and blobs.has(base, contents.base):
            return MergeOperation(head, theirs, base)
    return None


class _BlobLookup:
    """Looks up one path in many commits with a single Git call."""

    def __init__(self, git: GitRunner, path: str, contents: FileVersions, commits: Iterable[str]) -> None:
        self._by_content = {
            content: compute_blob_id(git.repository, content)
            for content in (contents.base, contents.ours, contents.theirs)
        }
        names = list(dict.fromkeys(commits))
        request = "".join(f"{name}:{path}\n" for name in names).encode()
        object_ids = git.run("cat-file", "--batch-check=%(objectname)", stdin=request).text.splitlines()
        self._by_commit = dict(zip(names, object_ids, strict=True))

    def has(self, commit: str, content: bytes) -> bool:
        """Check whether the file has `content` in `commit`. A missing file counts as empty."""
        object_id = self._by_commit[commit]
        return object_id == self._by_content[content] or (not content and object_id.endswith(" missing"))


def _candidate_commits(git: GitRunner, label: str) -> Iterator[str]:
    """Yield the commits that a rebase, cherry-pick or stash may be applying, most likely first."""
    directory = git_directory(git.repository)
    if todo := _read_line(directory / "rebase-merge" / "done", -1):
        yield from _PICK.findall(todo)[:1]
    if todo := _read_line(directory / "sequencer" / "todo", 0):
        yield from _PICK.findall(todo)[:1]
    yield from _HEX.findall(label.partition(" ")[0])[:1]
    for name in ("CHERRY_PICK_HEAD", "REBASE_HEAD", "rebase-apply/original-commit"):
        yield from _HEX.findall(_read_line(directory / name, 0))[:1]
    tips = git.run(
        "for-each-ref", f"--count={_MAX_REFS}", "--sort=-creatordate", "--format=%(objectname)",
        "refs/stash", "refs/heads", "refs/remotes", accept=None,
    )  # fmt: skip
    yield from tips.text.splitlines()


def _read_line(path: Path, index: int) -> str:
    try:
        lines = [line for line in path.read_text(errors="replace").splitlines() if line.strip()]
    except OSError:
        return ""
    return lines[index] if lines else ""


def merge_trees(git: GitRunner, operation: MergeOperation) -> MergedTree:
    """Merge two commits without touching the working tree or any ref.

    Raises:
        GitCommandError: The merge failed, for example because Git is older than 2.38.
    """
    ours, theirs = operation.ours, operation.theirs
    if operation.base is not None:
        # Older Git versions lack `--merge-base`, so build commits that have the required base as parent.
        base = _commit_tree(git, f"{operation.base}^{{tree}}")
        ours, theirs = (_commit_tree(git, f"{side}^{{tree}}", base) for side in (ours, theirs))
    merged = git.run(
        *_KEEP_OURS, "merge-tree", "--write-tree", "--name-only", "--no-messages",
        "--allow-unrelated-histories", "-z", ours, theirs, accept=(0, 1),
    )  # fmt: skip
    tree, *conflicts = merged.stdout.decode(errors="replace").rstrip("\0").split("\0")
    return MergedTree(_commit_tree(git, tree, operation.ours), tuple(path for path in conflicts if path))


def _commit_tree(git: GitRunner, tree: str, *parents: str) -> str:
    object_id = git.run("rev-parse", "--verify", "--quiet", tree).text
    options = [option for parent in parents for option in ("-p", parent)]
    return git.run("commit-tree", object_id, *options, "-m", "merged", environment=_FIXED_IDENTITY).text


def render_merged(repository: Path, operation: MergeOperation, merged: MergedTree, path: str) -> RenderedFile:
    """Render `path` from the merged tree, offline. Raises UnmergeableError if that is not possible."""
    options = RunOptions(repository / path.rpartition("/")[0], offline=True, revision=merged.commit)
    try:
        root, config = _open_merged_root(options, path)
        _reject_source_conflicts(root, config, merged.conflicts)
        sides = [
            follow_moved_output(
                GitRevision(repository, commit), root.repo_path, config.output, root.repository_files
            )
            for commit in (operation.ours, operation.theirs)
        ]
        root = replace(root, merge_sides=tuple(sides))
        history = MergedHistory(sides if operation.is_merge else sides[:1], config.output)
        # The CLI cannot guard the whole command, because the other steps run the `git` program.
        with network_guard(enabled=True):
            preparation = prepare_root(root, config, options, no_progress)
            output = GitOutputReader(root.output_files, config.output)
            run = plan_and_compare(root, config, options, preparation, output, history=history)
    except (RepositoryError, ReadError, RenderError) as error:
        raise UnmergeableError(str(error)) from None
    start = len(output_path(root.repo_path, config.output)) + 1
    return replace(_extract_file(run, output, path[start:]), has_other_conflicts=bool(merged.conflicts))


def _open_merged_root(options: RunOptions, path: str) -> tuple[Root, RenderConfig]:
    root = open_roots(options)[0]
    if root.config is None:
        raise UnmergeableError(_first_error(root.diagnostics))
    if not path.startswith(f"{output_path(root.repo_path, root.config.output)}/"):
        raise UnmergeableError("the file is not in the project's output directory")
    return root, root.config


def _reject_source_conflicts(root: Root, config: RenderConfig, conflicts: Iterable[str]) -> None:
    start = f"{root.repo_path}/" if root.repo_path else ""
    for path in conflicts:
        inside = path.startswith(start) and not path.startswith(f"{start}{config.output}/")
        if inside and path.endswith(MANIFEST_SUFFIXES):
            raise UnmergeableError(f"`{path}` also has conflicts")


def _extract_file(run: RootRun, output: GitOutputReader, path: str) -> RenderedFile:
    files = run.planned.plan.files
    location = classify_path(path)
    owner = location.owner if location is not None else None
    if path not in files or (owner is not None and owner in run.planned.plan.kept):
        raise UnmergeableError(_explain_missing_file(run, owner))
    manifests = {
        other: content
        for other, content in files.items()
        if owner is not None
        and (parsed := classify_path(other))
        and parsed.owner == owner
        and parsed.role is FileRole.MANIFEST
    }
    present = {entry.path for entry in output.entries()}
    complete = all(
        other in present and output.read(other, len(content) + 1) == content
        for other, content in manifests.items()
    )
    return RenderedFile(files[path], complete)


def _explain_missing_file(run: RootRun, owner: Owner | None) -> str:
    """Explain why a file was not rendered, using its agent's first error or else that of the project."""
    owner_diagnostics: list[Diagnostic] = []
    if isinstance(owner, PairRef):
        owner_diagnostics = [
            diagnostic
            for pair in run.preparation.pairs
            if pair.pair == owner
            for diagnostic in pair.diagnostics
        ]
    elif owner is not None:
        outcomes = run.preparation.agents.outcomes
        owner_diagnostics = [
            diagnostic for agent in outcomes if agent.ref == owner for diagnostic in agent.errors
        ]
    return (
        _first_error([*owner_diagnostics, *run.preparation.all_diagnostics])
        or "the merged manifests no longer produce this file"
    )


def _first_error(diagnostics: Iterable[Diagnostic]) -> str:
    return next(
        (f"{diagnostic.reason}: {diagnostic.message}" for diagnostic in diagnostics if diagnostic.is_error),
        "",
    )


@dataclass(frozen=True, slots=True)
class _Kustomization:
    """The paths that a generated kustomization lists.

    If `pair` is set, `entries` are the files in that pair's `configMapGenerator`. Otherwise they are the
    kustomization's `resources`.
    """

    entries: frozenset[str]
    pair: PairRef | None = None
    substitution: bool = True


def merge_kustomizations(base: bytes, ours: bytes, theirs: bytes) -> bytes | None:
    """Merge generated kustomizations by applying the entries that each branch added and removed.

    An empty `base` means that both branches created the file. Return None if a version was edited by
    hand, if one generates a ConfigMap that another does not, or if the merged ConfigMap would have no
    files.
    """
    our_list, their_list = _parse_kustomization(ours), _parse_kustomization(theirs)
    base_list = (
        _parse_kustomization(base) if base or our_list is None else _Kustomization(frozenset(), our_list.pair)
    )
    if base_list is None or our_list is None or their_list is None:
        return None
    if not base_list.pair == our_list.pair == their_list.pair:
        return None
    kept = base_list.entries & our_list.entries & their_list.entries
    merged = kept | (our_list.entries - base_list.entries) | (their_list.entries - base_list.entries)
    if our_list.pair and not merged:
        return None
    substitution = our_list.substitution and their_list.substitution
    return _format_kustomization(_Kustomization(merged, our_list.pair, substitution)).encode()


def _parse_kustomization(text: bytes) -> _Kustomization | None:
    """Parse a kustomization, or return None unless it is exactly what the renderer would write."""
    try:
        lines = text.decode().split("\n")
    except UnicodeDecodeError:
        return None
    pair = next((_parse_pair(line) for line in lines if line.startswith(_PAIR_LINE)), None)
    item = _FILE_PREFIX if pair else _RESOURCE_PREFIX
    entries = frozenset(line.removeprefix(item) for line in lines if line.startswith(item))
    sides = (_Kustomization(entries, pair, substitution) for substitution in (True, False))
    return next((side for side in sides if _format_kustomization(side).encode() == text), None)


def _parse_pair(line: str) -> PairRef | None:
    parts = line.removeprefix(_PAIR_LINE).split("/")
    return PairRef(*parts) if len(parts) == 3 else None


def _format_kustomization(side: _Kustomization) -> str:
    if side.pair is None:
        return kustomization_text(side.entries)
    config_map = build_generator(side.pair, side.entries, substitution=side.substitution)
    return generator_kustomization_text(config_map)


def format_conflict(git: GitRunner, contents: FileVersions, ours: str, theirs: str) -> bytes:
    """Return the file with conflict markers labelled `ours` and `theirs`.

    Markers are added even if the lines merge cleanly, because a line-by-line merge of two generated files is
    not what `kagent-render render` would write.
    """
    with tempfile.TemporaryDirectory() as directory:
        names = {"ours": contents.ours, "base": contents.base, "theirs": contents.theirs}
        for name, content in names.items():
            Path(directory, name).write_bytes(content)
        labels = [option for label in (ours, "base", theirs) for option in ("-L", _format_label(label))]
        merged = git.run(
            "merge-file", "--stdout", "--diff3", *labels,
            *(str(Path(directory, name)) for name in names), accept=None,
        )  # fmt: skip
    if 0 < merged.status < 128 and merged.stdout:
        return merged.stdout
    parts = (f"<<<<<<< {_format_label(ours)}", contents.ours), ("=======", contents.theirs)
    text = b"".join(marker.encode() + b"\n" + _ensure_newline(content) for marker, content in parts)
    return text + f">>>>>>> {_format_label(theirs)}\n".encode()


def _format_label(text: str) -> str:
    return printable(text)[:_MAX_LABEL_CHARS]


def _ensure_newline(content: bytes) -> bytes:
    return content if not content or content.endswith(b"\n") else content + b"\n"
