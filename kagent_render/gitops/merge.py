"""What rendering gives to a merge of one file: its content, or why there is none.

Merges one file of the output: renders it from the merged manifests, or leaves conflicts with names.

What Git is merging when it calls a driver for one file, found by what the file holds on each side.

Git tells a driver three contents and a path, but not which commits they are from. Those of `git merge` are
in its environment, those of a rebase in its files, and of the rest any branch or stash may be the other side:
one counts only if it has exactly these contents at this path.

Renders one file of the output from the manifests as a merge gives them, without a network.

Three sides of a kustomization that lists pairs or manifests, merged as what it is: a set.

A file whose sides cannot be merged, with conflict markers that name them.
"""

from __future__ import annotations

import os
import re
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from kagent_render.agentplugin.lock import read_agent_lock
from kagent_render.console import ExitCode
from kagent_render.diagnostics.model import PairRef
from kagent_render.diagnostics.text import printable
from kagent_render.errors import RenderError
from kagent_render.fs import ReadError
from kagent_render.git.command import GitCommandError, GitRunner
from kagent_render.git.repository import RepositoryError, compute_blob_id, find_work_tree_root, git_directory
from kagent_render.gitops.merge_setup import is_hook_installed
from kagent_render.lock.io import LockProblem, read_lock
from kagent_render.output.configmap import PAIR_ANNOTATION, build_generator
from kagent_render.output.layout import FileRole, PathInfo, classify_path
from kagent_render.output.plan import generator_kustomization_text, kustomization_text
from kagent_render.pipeline.check import plan_and_compare, prepare_root
from kagent_render.pipeline.history import MergedHistory, follow_moved_output
from kagent_render.pipeline.options import RunOptions, network_guard, no_progress
from kagent_render.pipeline.roots import GitOutputReader, find_merge_heads, open_roots
from kagent_render.source.readers import GitRevision

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from kagent_render.diagnostics.model import Diagnostic
    from kagent_render.output.layout import Owner
    from kagent_render.pipeline.check import RootRun
    from kagent_render.pipeline.roots import Root
    from kagent_render.source.config import RenderConfig


FINISH_HINT = "run `kagent-render merge --finish` once the manifests are resolved, then go on as Git says"
"""What to do where a merge stopped."""

_HEX: Final = re.compile(r"[0-9a-f]{7,64}")
_PICK: Final = re.compile(r"(?:pick|reword|edit|fixup|squash|[prefs])\s+(?:-[cC]\s+)?([0-9a-f]{7,64})\b")
_MAX_REFS: Final = 500
_FIXED_IDENTITY: Final = {
    f"GIT_{role}_{what}": value
    for role in ("AUTHOR", "COMMITTER")
    for what, value in (("NAME", "kagent-render"), ("EMAIL", "none"), ("DATE", "2000-01-01T00:00:00Z"))
}
# Of a lock that both sides changed, ours is there to read pins from; otherwise we would call ourselves.
_KEEP_OURS: Final = ("-c", "merge.kagent-render.driver=exit 0")

_MANIFEST_SUFFIXES = (".yaml", ".yml")

_RESOURCE_PREFIX: Final = "- "
_FILE_PREFIX: Final = "  - "
_PAIR_LINE: Final = f"      {PAIR_ANNOTATION}: "

_MAX_LABEL_CHARS = 120


@dataclass(frozen=True, slots=True)
class RenderedFile:
    """What a file is in the merge, and whether everything else that its owner needs is there, too.

    `stops`: other files are in conflict, so that Git will stop before it runs the hook.
    """

    content: bytes
    complete: bool
    has_other_conflicts: bool = False


class UnmergeableError(Exception):  # noqa: N818  (a finding, not a failure)
    """Why a file cannot be rendered from the merged manifests, in one sentence."""


def merge_file(base: Path, ours: Path, theirs: Path, path: str, label: str) -> ExitCode:
    """Write the merged file to `ours`; the status says whether Git may take it."""
    contents = _read_versions(base, ours, theirs)
    repository = find_work_tree_root(Path.cwd())
    if repository is None:
        raise RenderError("Git calls a merge driver in a work tree", "run `git merge`")
    git = GitRunner(repository)
    location = _locate_in_output(path)
    if location is not None and location.owner is None and _try_list_merge(ours, location, contents):
        return ExitCode.CLEAN  # whatever else the merge gives, this only lists what is there
    try:
        rendered = _render_file(git, path, location, contents, label)
    except UnmergeableError as problem:
        return _merge_without_rendering(git, ours, path, location, contents, str(problem))
    ours.write_bytes(rendered.content)
    if location is None or location.role is not FileRole.LOCK:
        return ExitCode.CLEAN
    return _lock_status(git, location.owner, rendered)


def _read_versions(*paths: Path) -> FileVersions:
    try:
        base, ours, theirs = (path.read_bytes() for path in paths)
    except OSError as error:
        raise RenderError(f"a side of the merge cannot be read: {error.strerror}") from None
    return FileVersions(base, ours, theirs)


def _locate_in_output(path: str) -> PathInfo | None:
    """What a path of the repository is for, whatever the output folder is called."""
    parts = path.split("/")
    locations = (classify_path("/".join(parts[start:])) for start in range(1, len(parts)))
    return next((location for location in locations if location is not None), None)


def _render_file(
    git: GitRunner, path: str, location: PathInfo | None, contents: FileVersions, label: str
) -> RenderedFile:
    """The file as rendered from the merged manifests; raises Unmergeable."""

    if location is not None and location.role is FileRole.LOCK and location.owner is not None:
        for side, text in (("ours", contents.ours), ("theirs", contents.theirs)):
            _check_lock(side, text, path, location.owner)
    try:
        operation = find_operation(git, path, contents, find_merge_heads(git.repository), label)
        if operation is None:
            raise UnmergeableError("Git does not say which commits are merged")
        merged = merge_trees(git, operation)
    except GitCommandError as failure:
        raise UnmergeableError("; ".join((failure.message, *failure.lines[-1:]))) from None
    return render_merged(git.repository, operation, merged, path)


def _check_lock(side: str, text: bytes, path: str, owner: Owner) -> None:
    """A lock that is not as it was written is for somebody to look at."""
    result = read_lock(text, path) if isinstance(owner, PairRef) else read_agent_lock(text, path)
    if isinstance(result, LockProblem):
        raise UnmergeableError(f"the lock of {side} is not valid: {result.diagnostic.message}")


def _lock_status(git: GitRunner, owner: Owner | None, rendered: RenderedFile) -> ExitCode:
    """A lock goes through only where its manifests do, or where the hook is about to write them."""
    message = f"rendered the lock of {owner} from the merged manifests"
    if rendered.complete:
        _tell(message)
        return ExitCode.CLEAN
    is_git_merge = any(name.startswith("GITHEAD_") for name in os.environ)
    if is_git_merge and not rendered.has_other_conflicts and is_hook_installed(git):
        _tell(f"{message}; the hook writes the rest")
        return ExitCode.CLEAN
    _tell(f"{message}; its manifests are still to be written", FINISH_HINT)
    return ExitCode.FINDINGS


def _merge_without_rendering(
    git: GitRunner, ours: Path, path: str, location: PathInfo | None, contents: FileVersions, problem: str
) -> ExitCode:
    """A list is merged as one; anything else gets markers."""
    if location is not None and _try_list_merge(ours, location, contents):
        return ExitCode.CLEAN
    name = str(location.owner) if location is not None and location.owner is not None else path
    labels = [f"{side} {name}{_revision_label(text)}" for side, text in
              (("ours", contents.ours), ("theirs", contents.theirs))]  # fmt: skip
    ours.write_bytes(format_conflict(git, contents, *labels))
    _tell(f"`{path}` is in conflict: {problem}", FINISH_HINT)
    return ExitCode.FINDINGS


def _try_list_merge(ours: Path, location: PathInfo, contents: FileVersions) -> bool:
    """Merge a kustomization as the list that it is; whether that could be done."""
    if location.role is not FileRole.KUSTOMIZATION:
        return False
    merged = merge_kustomizations(contents.base, contents.ours, contents.theirs)
    if merged is not None:
        ours.write_bytes(merged)
    return merged is not None


def _revision_label(text: bytes) -> str:
    """The revision that a lock says, for a label."""
    from kagent_render.lock.retention import read_history

    history = read_history(text)
    return f" {history.current.revision[: len('sha256:') + 12]}" if history is not None else ""


def _tell(message: str, hint: str | None = None) -> None:
    click.echo(f"kagent-render: {printable(message)}", err=True)
    if hint is not None:
        click.echo(f"  hint: {hint}", err=True)


@dataclass(frozen=True, slots=True)
class FileVersions:
    """The three sides of one file."""

    base: bytes
    ours: bytes
    theirs: bytes


@dataclass(frozen=True, slots=True)
class MergeOperation:
    """What is merged into `ours`: the commit `theirs`, whole, or as the change that it makes to `base`."""

    ours: str
    theirs: str
    base: str | None = None

    @property
    def is_merge(self) -> bool:
        """Whether the result will have both sides as its history."""
        return self.base is None


@dataclass(frozen=True, slots=True)
class MergedTree:
    """A commit with the files as merged, and the paths that are in conflict there."""

    commit: str
    conflicts: tuple[str, ...]


def find_operation(
    git: GitRunner, path: str, contents: FileVersions, merged: Sequence[str], label: str
) -> MergeOperation | None:
    """The operation that merges these contents at a path; None where nobody can tell.

    `merged` are the commits that `git merge` named, `label` is what Git calls the other side.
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
    """The object at one path of several commits, asked for in one run of Git."""

    def __init__(self, git: GitRunner, path: str, contents: FileVersions, commits: Iterable[str]) -> None:
        self._ids = {
            content: compute_blob_id(git.repository, content)
            for content in (contents.base, contents.ours, contents.theirs)
        }
        names = list(dict.fromkeys(commits))
        request = "".join(f"{name}:{path}\n" for name in names).encode()
        object_ids = git.run("cat-file", "--batch-check=%(objectname)", stdin=request).text.splitlines()
        self._found = dict(zip(names, object_ids, strict=True))

    def has(self, commit: str, content: bytes) -> bool:
        """Whether a commit has a content at the path; nothing there is an empty one."""
        object_id = self._found[commit]
        return object_id == self._ids[content] or (not content and object_id.endswith(" missing"))


def _candidate_commits(git: GitRunner, label: str) -> Iterator[str]:
    """Commits that may be what is picked, likeliest first."""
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
    """The files that the operation gives; raises GitFailure where this Git cannot say.

    Nothing refers to the objects that this writes, so that Git clears them away in time.
    """
    ours, theirs = operation.ours, operation.theirs
    if operation.base is not None:
        # A Git that knows no `--merge-base` finds this one by itself.
        base = _commit_tree(git, f"{operation.base}^{{tree}}")
        ours, theirs = (_commit_tree(git, f"{side}^{{tree}}", base) for side in (ours, theirs))
    merged = git.run(
        *_KEEP_OURS, "merge-tree", "--write-tree", "--name-only", "--no-messages", "--allow-unrelated-histories",
        "-z", ours, theirs, accept=(0, 1),
    )  # fmt: skip
    tree, *conflicts = merged.stdout.decode(errors="replace").rstrip("\0").split("\0")
    return MergedTree(_commit_tree(git, tree, operation.ours), tuple(path for path in conflicts if path))


def _commit_tree(git: GitRunner, tree: str, *parents: str) -> str:
    object_id = git.run("rev-parse", "--verify", "--quiet", tree).text
    options = [option for parent in parents for option in ("-p", parent)]
    return git.run("commit-tree", object_id, *options, "-m", "merged", environment=_FIXED_IDENTITY).text


def render_merged(repository: Path, operation: MergeOperation, merged: MergedTree, path: str) -> RenderedFile:
    """The file at `path` as the merged manifests give it; raises Unmergeable with the reason why not."""
    settings = RunOptions(repository / path.rpartition("/")[0], offline=True, revision=merged.commit)
    try:
        root, config = _open_merged_root(settings, path)
        _reject_source_conflicts(root, config, merged.conflicts)
        sides = [
            follow_moved_output(
                GitRevision(repository, commit), root.repo_path, config.output, root.repository_files
            )
            for commit in (operation.ours, operation.theirs)
        ]
        root = replace(root, merge_sides=tuple(sides))
        history = MergedHistory(sides if operation.is_merge else sides[:1], config.output)
        with network_guard(enabled=True):
            preparation = prepare_root(root, config, settings, no_progress)
            output = GitOutputReader(root.output_files, config.output)
            run = plan_and_compare(root, config, settings, preparation, output, history=history)
    except (RepositoryError, ReadError, RenderError) as error:
        raise UnmergeableError(str(error)) from None
    start = len(f"{root.repo_path}/{config.output}/" if root.repo_path else f"{config.output}/")
    return replace(_extract_file(run, output, path[start:]), has_other_conflicts=bool(merged.conflicts))


def _open_merged_root(settings: RunOptions, path: str) -> tuple[Root, RenderConfig]:
    root = open_roots(settings)[0]
    if root.config is None:
        raise UnmergeableError(_first_error(root.diagnostics))
    output = f"{root.repo_path}/{root.config.output}/" if root.repo_path else f"{root.config.output}/"
    if not path.startswith(output):
        raise UnmergeableError("it is not in the output folder of its root")
    return root, root.config


def _reject_source_conflicts(root: Root, config: RenderConfig, conflicts: Iterable[str]) -> None:
    """What is rendered must not come from a manifest that somebody has to resolve."""
    start = f"{root.repo_path}/" if root.repo_path else ""
    for path in conflicts:
        inside = path.startswith(start) and not path.startswith(f"{start}{config.output}/")
        if inside and path.endswith(_MANIFEST_SUFFIXES):
            raise UnmergeableError(f"`{path}` is in conflict, too")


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
    """The first error of an owner that did not prepare, or of the root."""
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
        or "nothing asks for it after the merge"
    )


def _first_error(diagnostics: Iterable[Diagnostic]) -> str:
    return next(
        (f"{diagnostic.reason}: {diagnostic.message}" for diagnostic in diagnostics if diagnostic.is_error),
        "",
    )


@dataclass(frozen=True, slots=True)
class _Kustomization:
    """What a kustomization lists: resources, or the files that the ConfigMap of a `pair` carries."""

    entries: frozenset[str]
    pair: PairRef | None = None
    substitution: bool = True


def merge_kustomizations(base: bytes, ours: bytes, theirs: bytes) -> bytes | None:
    """What both sides added and neither removed, sorted; None where a side is not as this program writes it.

    An empty `base` stands for a file that both sides added. Sides that list resources and sides that list
    what a ConfigMap carries have nothing in common, and neither have those of two pairs.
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
    """What a kustomization of ours lists; None for any other text."""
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
    """The file with each place where the sides differ between markers, which are labelled.

    It holds markers even where the sides could be merged line by line: the result would be no side's truth.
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
