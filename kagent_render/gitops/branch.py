"""The output branch in this repository: its name, its tip, and how it moves.

The output branch at a remote: where it is there, and how it gets a commit.

The message of a commit on an output branch.

Carries `commit` through: render on the tip, write the commit, move the branch; again after a lost race.
"""

from __future__ import annotations

import random
import re
import time
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kagent_render.git.command import GitCommandError, GitRunner, strip_url_credentials
from kagent_render.git.repository import find_work_tree_root, open_repository, resolve_commit
from kagent_render.git.writer import write_tree
from kagent_render.gitops.branch_output import BranchUpdate, SourceCommit, open_tip, plan_branch_update
from kagent_render.pipeline.roots import open_roots
from kagent_render.source.readers import GitRevision

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kagent_render.pipeline.options import Progress, RunOptions


_HEADS: Final = "refs/heads/"
_OBJECT_ID: Final = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_REF_LOCKED: Final = re.compile(rb"\.lock'|but expected")
# What servers say when two pushes meet: the tip that was expected is gone, or is locked for the moment.
_PUSH_RACE: Final = re.compile(
    rb"\((?:stale info|fetch first|non-fast-forward|failed to update ref|cannot lock ref[^)]*"
    rb"|incorrect old value provided|reference already exists|failed to lock)\)"
)
_PUSH_REJECTION: Final = re.compile(rb"^!\t[^\t\n]*\t(.*)$", re.MULTILINE)
_PROTECTED_BRANCH_HINT: Final = (
    "the branch here is where it was: let who pushes pass the rules of the branch, or push to another one"
)

SOURCE_TRAILER: Final = "Kagent-Render-Source"
"""The trailer that names the commit from which the output was rendered."""

_MAX_MESSAGE_ENTRIES: Final = 50
_TRAILERS: Final = re.compile(r"(?:[A-Za-z0-9-]+: .*(?:\n[ \t].*)*\n?)+")

_MAX_ATTEMPTS: Final = 12
"""How often a branch that others move is tried."""

_INITIAL_DELAY_SECONDS: Final = 0.1
"""Seconds of the first pause after a lost race, which grow with each."""

_MAX_DELAY_SECONDS: Final = 3.0


class BranchError(Exception):
    """A branch that must not be written, or cannot be; `hint` says what to do."""

    def __init__(self, message: str, hint: str | None = None) -> None:
        super().__init__(message)
        self.hint = hint


class ConcurrentUpdateError(Exception):
    """The branch is no longer where it was when its output was rendered; `said` is what Git says of it."""

    def __init__(self, branch: str, stderr: bytes = b"") -> None:
        super().__init__(branch)
        self.stderr = stderr


@dataclass(frozen=True, slots=True)
class LocalBranch:
    """A branch by its name; raises GitFailure whenever Git fails."""

    git: GitRunner
    name: str

    @property
    def reference(self) -> str:
        """The full name."""
        return _HEADS + self.name

    def check_name(self) -> None:
        """Raise BranchRefusedError at a name that no branch can have."""
        short = self.name
        valid = short and not short.startswith("-") and short != "HEAD" and short.isprintable()
        if not valid or self.git.run("check-ref-format", self.reference, accept=None).status:
            raise BranchError(f"`{short}` cannot be the name of a branch", "choose another name")
        if short.startswith("refs/"):
            bare = short.removeprefix(_HEADS)
            raise BranchError(f"`{short}` is a full name", f"write `--branch {bare}`")

    def tip(self) -> str | None:
        """The commit at the branch; None where there is no such branch.

        Raises BranchRefusedError where it is another name for a branch, or leads to no commit.
        """
        if not self.git.run("symbolic-ref", "--quiet", self.reference, accept=None).status:
            raise BranchError(
                f"`{self.name}` is a symbolic reference: it would move another branch",
                "name that branch, or choose another name",
            )
        result = self.git.run("rev-parse", "--verify", "--quiet", self.reference, accept=None)
        if result.status or not _OBJECT_ID.fullmatch(result.text):
            return None
        kind = self.git.run("cat-file", "-t", result.text, accept=None)
        if kind.status:
            raise BranchError(
                f"the tip of `{self.name}` is not in this repository",
                f"fetch it: `git fetch origin {self.name}`",
            )
        if kind.text != "commit":
            raise BranchError(
                f"the tip of `{self.name}` is a {kind.text}, not a commit", "choose another branch"
            )
        return result.text

    def check_not_checked_out(self) -> None:
        """Raise BranchRefusedError where a work tree has the branch: its files would not follow."""
        for path in self._find_checkouts():
            raise BranchError(
                f"`{self.name}` is checked out at `{path}`: the files there would not follow",
                "choose a branch that nothing has checked out",
            )

    def _find_checkouts(self) -> Iterator[str]:
        path = ""
        for line in (
            self.git.run("worktree", "list", "--porcelain").stdout.decode(errors="replace").splitlines()
        ):
            if line.startswith("worktree "):
                path = line.removeprefix("worktree ")
            elif line == f"branch {self.reference}":
                yield path
        common = self.git.run("rev-parse", "--path-format=absolute", "--git-common-dir").text
        for directory in (Path(common), *Path(common, "worktrees").glob("*")):
            if self._is_rebasing_or_bisecting(directory):
                yield str(directory)

    def _is_rebasing_or_bisecting(self, directory: Path) -> bool:
        """Whether a rebase or a bisection in a work tree will come back to the branch."""
        for name in ("rebase-merge/head-name", "rebase-apply/head-name", "BISECT_START"):
            try:
                text = (directory / name).read_text(errors="replace").strip()
            except OSError:
                continue
            if text in (self.name, self.reference):
                return True
        return False

    def update(self, new: str, old: str | None, message: str) -> None:
        """Let the branch lead to `new` if it still leads to `old`; raises LostRaceError where it does not.

        A reference that is in use for the moment is a lost race too: the next try finds where it led to.
        """
        update = ("update-ref", "--no-deref", "--create-reflog", "-m", message)
        moved = self.git.run(*update, self.reference, new, old or "0" * len(new), accept=None)
        if not moved.status:
            return
        if self.tip() != old or _REF_LOCKED.search(moved.stderr):
            raise ConcurrentUpdateError(self.name, moved.stderr)
        raise GitCommandError(f"Git does not let `{self.name}` move", moved.stderr)


def write_commit(git: GitRunner, tree: str, parent: str | None, message: str) -> str:
    """A commit object by whom, when and with which signature Git's own configuration says."""
    signing = git.run("config", "--type=bool", "--get", "commit.gpgSign", accept=None).text == "true"
    options = [*(("-p", parent) if parent is not None else ()), *(("-S",) if signing else ())]
    encoding = ("-c", "i18n.commitEncoding=UTF-8")
    text = message.encode(errors="replace")
    result = git.run(*encoding, "commit-tree", tree, *options, "-F", "-", stdin=text, accept=None)
    if result.status:
        raise GitCommandError("Git does not make the commit", result.stderr)
    return result.text


@dataclass(frozen=True, slots=True)
class RemoteBranch:
    """A branch at a remote by the remote's name or address."""

    local: LocalBranch
    remote: str

    @property
    def display_name(self) -> str:
        """The remote as messages name it."""
        return strip_url_credentials(self.remote)

    def tip(self) -> str | None:
        """The commit at the branch there, with its objects here; None where the remote has no such branch."""
        git = self.local.git
        commit = self._ls_remote()
        if commit is None or not git.run("cat-file", "-e", f"{commit}^{{commit}}", accept=None).status:
            return commit
        self._fetch()
        if git.run("cat-file", "-e", f"{commit}^{{commit}}", accept=None).status:
            raise ConcurrentUpdateError(self.local.name)  # it moved between the question and the answer
        return commit

    def _ls_remote(self) -> str | None:
        git, reference = self.local.git, self.local.reference
        result = git.run("ls-remote", "--", self.remote, reference, accept=None)
        if result.status:
            raise GitCommandError(
                f"`{self.display_name}` cannot be asked for `{self.local.name}`", result.stderr
            )
        for line in result.text.splitlines():
            identifier, _, name = line.partition("\t")
            if name == reference and _OBJECT_ID.fullmatch(identifier):
                return identifier
        return None

    def _fetch(self) -> None:
        """Get the branch's objects; of a shallow clone without that branch no more than the tip's."""
        git = self.local.git
        shallow = git.run("rev-parse", "--is-shallow-repository").text == "true"
        depth = ("--depth=1",) if shallow and self.local.tip() is None else ()
        fetched = git.run(
            "fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--no-recurse-submodules", *depth,
            "--", self.remote, self.local.reference, accept=None,
        )  # fmt: skip
        if fetched.status:
            raise GitCommandError(
                f"`{self.local.name}` cannot be fetched from `{self.display_name}`", fetched.stderr
            )

    def push(self, commit: str, old: str | None) -> None:
        """Let the branch there lead to `commit` if it still leads to `old`; never by force.

        Raises LostRaceError where it does not, and GitFailure where the remote refuses.
        """
        reference = self.local.reference
        pushed = self.local.git.run(
            "push", "--porcelain", "--no-follow-tags", "--recurse-submodules=no",
            f"--force-with-lease={reference}:{old or ''}",
            "--", self.remote, f"{commit}:{reference}", accept=None,
        )  # fmt: skip
        if not pushed.status:
            return
        if _PUSH_RACE.search(pushed.stdout) or self._ls_remote() != old:
            raise ConcurrentUpdateError(self.local.name, pushed.stderr)
        reason = b"\n".join(_PUSH_REJECTION.findall(pushed.stdout))
        hint = _PROTECTED_BRANCH_HINT if b"[remote rejected]" in reason else None
        stderr = pushed.stderr + b"\n" + reason
        raise GitCommandError(f"`{self.display_name}` does not take `{self.local.name}`", stderr, hint=hint)


def find_remote(git: GitRunner, branch: str, requested: str) -> str:
    """The remote to push a branch to: as `asked`, else as Git's configuration says, else `origin`.

    Raises BranchRefusedError at one that is not configured and no address.
    """
    remote = requested or _configured_remote(git, branch)
    remotes = git.run("remote").text.splitlines()
    if remote.startswith("-") or (remote not in remotes and ":" not in remote and not remote.startswith("/")):
        raise BranchError(
            f"there is no remote `{remote}`",
            "name one that `git remote` lists, or write PATH before `--push`",
        )
    return remote


def _configured_remote(git: GitRunner, branch: str) -> str:
    for key in (f"branch.{branch}.pushRemote", "remote.pushDefault", f"branch.{branch}.remote"):
        value = git.run("config", "--get", key, accept=None).text
        if value and value != ".":
            return value
    return "origin"


def format_commit_message(source: str, subjects: Sequence[str], custom: str | None = None) -> str:
    """A subject, what changed, and the trailer with the source commit; `own` words replace the first two."""
    text = custom.strip() if custom is not None and custom.strip() else _default_message(source, subjects)
    paragraphs = text.split("\n\n")
    separator = "\n" if len(paragraphs) > 1 and _TRAILERS.fullmatch(paragraphs[-1]) else "\n\n"
    return f"{text}{separator}{SOURCE_TRAILER}: {source}\n"


def _default_message(source: str, subjects: Sequence[str]) -> str:
    lines = [f"Render {source[:12]}"]
    if subjects:
        lines += ["", *(f"- {subject}" for subject in subjects[:_MAX_MESSAGE_ENTRIES])]
    if len(subjects) > _MAX_MESSAGE_ENTRIES:
        lines.append(f"- and {len(subjects) - _MAX_MESSAGE_ENTRIES} more")
    return "\n".join(lines)


@dataclass(frozen=True, slots=True)
class CommitRequest:
    """What `commit` was asked for: `remote` is None where nothing is pushed, empty for the configured one.

    `forward`: the output of a later commit stays.
    """

    branch: str
    remote: str | None
    message: str | None
    keep_going: bool
    forward: bool
    dry_run: bool


def _open_source(settings: RunOptions) -> SourceCommit:
    path = settings.path.resolve()
    repository = find_work_tree_root(path) or path
    opened = open_repository(repository)
    assert settings.revision is not None
    identifier = resolve_commit(opened, settings.revision).id.decode("ascii")
    selected_path = path.relative_to(repository).as_posix()
    roots = open_roots(replace(settings, revision=identifier))
    return SourceCommit(
        identifier, GitRevision(repository, identifier), roots, "" if selected_path == "." else selected_path
    )


class _BranchPublisher:
    """One request under way; each attempt starts from where the branch is then."""

    def __init__(
        self, settings: RunOptions, request: CommitRequest, source: SourceCommit, progress: Progress
    ) -> None:
        self._settings = settings
        self._request = request
        self._source = source
        self._progress = progress
        self._repository: Path = source.roots[0].repository or settings.path.resolve()
        self._git = GitRunner(self._repository)
        self._local = LocalBranch(self._git, request.branch)
        self._remote = self._find_remote()
        self._forward = request.forward

    def _find_remote(self) -> RemoteBranch | None:
        self._local.check_name()
        if self._request.remote is None:
            return None
        return RemoteBranch(self._local, find_remote(self._git, self._request.branch, self._request.remote))

    def _check_not_source_branch(self) -> None:
        """Refuse a branch that a work tree has, and one at the very commit that is rendered."""
        self._local.check_not_checked_out()
        if self._local.tip() == self._source.commit:
            raise BranchError(
                f"`{self._local.name}` is at the commit that is rendered: it is a branch of sources",
                "choose another branch; one that does not exist is made",
            )

    def run(self) -> CommitResult:
        """Try until the branch has what the revision gives; raises GitFailure in the end."""
        stderr = b""
        for attempt in range(_MAX_ATTEMPTS):
            try:
                return self._attempt()
            except ConcurrentUpdateError as error:
                stderr = error.stderr
                # Who overlapped with another run did not mean to take its output back.
                self._forward = True
                self._progress("Another commit came first; rendering on that")
                # Jitter, so that many that lost together do not meet again.
                time.sleep(random.uniform(0, min(_MAX_DELAY_SECONDS, _INITIAL_DELAY_SECONDS * 2**attempt)))  # noqa: S311
        raise GitCommandError(
            f"`{self._local.name}` could not be moved in {_MAX_ATTEMPTS} attempts",
            stderr,
            hint="run the command again when fewer others commit to it",
        )

    def _attempt(self) -> CommitResult:
        self._check_not_source_branch()
        local = self._local.tip()
        remote = self._remote.tip() if self._remote is not None else None
        parent = self._choose_parent(local, remote)
        if parent is not None and self._forward and self._is_superseded(parent):
            nothing = BranchUpdate((), {}, (), blocked=False)
            return CommitResult(
                self._local.name, self._source.commit, parent, parent, nothing, superseded=True
            )
        tip = open_tip(self._repository, parent)
        update = plan_branch_update(
            tip, self._source, self._settings, self._progress, keep_going=self._request.keep_going
        )
        result = CommitResult(
            self._local.name, self._source.commit, parent, parent, update, dry_run=self._request.dry_run
        )
        if update.blocked or self._request.dry_run:
            return result
        new = self._create_commit(update, parent) if update.changes else parent
        return replace(result, new=new, pushed=self._publish(new, local, remote))

    def _choose_parent(self, local: str | None, remote: str | None) -> str | None:
        """The commit to go on from: the remote's tip, or the local one where that is ahead of it."""
        if remote is None or local is None or local == remote:
            return local if remote is None else remote
        if self._is_ancestor(local, remote):
            return remote
        if self._is_ancestor(remote, local):
            return local
        assert self._remote is not None
        raise BranchError(
            f"`{self._local.name}` here and at `{self._remote.display_name}` have commits that the other has not",
            f"let go of those here: `git branch --delete --force {self._local.name}`",
        )

    def _is_superseded(self, parent: str) -> bool:
        """Whether the branch was last rendered from a commit that comes after this one."""
        log_format = f"--format=%(trailers:key={SOURCE_TRAILER},valueonly)"
        later = self._git.run("log", "-1", "--no-show-signature", log_format, parent).text
        if later == self._source.commit or not _OBJECT_ID.fullmatch(later):
            return False
        arguments = ("merge-base", "--is-ancestor", self._source.commit, later)
        return not self._git.run(*arguments, accept=None).status

    def _is_ancestor(self, one: str, other: str) -> bool:
        return not self._git.run("merge-base", "--is-ancestor", one, other, accept=(0, 1)).status

    def _create_commit(self, update: BranchUpdate, parent: str | None) -> str:
        from dulwich.objects import Commit, ObjectID

        self._progress("Writing the commit")
        opened = open_repository(self._repository)
        base = None
        if parent is not None:
            found = opened[ObjectID(parent.encode("ascii"))]
            assert isinstance(found, Commit)
            base = found.tree
        tree = write_tree(opened, base, update.changes)
        message = format_commit_message(self._source.commit, update.subjects, self._request.message)
        return write_commit(self._git, tree.decode("ascii"), parent, message)

    def _publish(self, new: str | None, local: str | None, remote: str | None) -> str | None:
        """Push where that was asked for, then move the branch here; the remote that took the commit."""
        pushed = None
        if self._remote is not None and new is not None and new != remote:
            self._progress(f"Pushing to {self._remote.display_name}")
            self._remote.push(new, remote)
            pushed = self._remote.display_name
        if new is not None and new != local:
            self._update_local(new, local, pushed)
        return pushed

    def _update_local(self, new: str, local: str | None, pushed: str | None) -> None:
        message = f"kagent-render: rendered {self._source.commit[:12]}"
        try:
            self._local.update(new, local, message)
        except ConcurrentUpdateError:
            # What was pushed is done; whoever moved the branch here finds that at the remote.
            if pushed is None:
                raise


@dataclass(frozen=True, slots=True)
class CommitResult:
    """What was done to a branch: it led to `old`, and leads to `new`; None where there is no such branch.

    `pushed` is the remote that took it, `source` the commit that was rendered. `behind`: that was not done,
    since the branch has the output of a later one.
    """

    branch: str
    source: str
    old: str | None
    new: str | None
    update: BranchUpdate
    pushed: str | None = None
    dry_run: bool = False
    superseded: bool = False
