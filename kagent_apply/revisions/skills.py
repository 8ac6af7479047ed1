"""Load the files of the skills that a committed revision's lock refers to."""

from __future__ import annotations

import io
import stat
import zipfile
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final

import kagent_render
from kagent_apply.model.instance import AgentName
from kagent_apply.revisions.listing import MAX_DIRECTORIES, GenerationalCache, PairLister, TreeCache
from kagent_apply.revisions.tenants import Downloads, check_sources
from kagent_apply.revisions.verified import VerifiedRevision
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import (
    CONFIG_FILE,
    MAX_READ_BYTES,
    Listing,
    MemoryFiles,
    ReadError,
    SkippedEntry,
    SkipReason,
    check_size,
    is_listed,
)
from kagent_render.compiler.lock.io import read_lock
from kagent_render.compiler.lock.model import Lock
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.paths import BRANCH_SKILLS, LOCK
from kagent_render.sources.git.errors import ObjectError, RefError
from kagent_render.sources.git.objects import MAX_HISTORY_DEPTH, Commit, Repository, TreeEntry

_DEFAULT_PROJECT: Final = MemoryFiles(
    {CONFIG_FILE: b"{apiVersion: render.kagent.dev/v1alpha1, kind: RenderConfig, spec: {target: kagent/v1}}"}
)


def pack_skills(skills: Mapping[str, MemoryFiles]) -> dict[str, bytes]:
    """Convert each skill to the ZIP archive that is stored and sent to actors."""
    return {digest: _pack(files) for digest, files in skills.items()}


def _pack(files: MemoryFiles) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for path, data in files.contents.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = (stat.S_IFREG | (0o755 if path in files.executable else 0o644)) << 16
            archive.writestr(entry, data, zipfile.ZIP_DEFLATED)
    return buffer.getvalue()


@dataclass(frozen=True, slots=True)
class SkillOptions:
    """`sources` is `--skill-sources`. `max_wait` limits how many seconds a poll waits for downloads."""

    sources: tuple[str, ...] = ()
    max_wait: float | None = None


class SkillLoader:
    """Loads skills from the vendored copies in a commit, or downloads them from OCI, Git or S3.

    A namespace's revisions share one copy of a skill. `local` is the path of the Git repository that
    the server reads, or None if the repository is remote.
    """

    def __init__(self, trees: TreeCache, options: SkillOptions, local: Path | None = None) -> None:
        self._sources = options.sources
        self._downloads = None if options.max_wait is None else Downloads(options.max_wait)
        self._trees, self._local = trees, local
        self._archives: GenerationalCache[tuple[str, str], bytes] = GenerationalCache()
        self._failures: dict[object, RenderError] = {}

    def attach(
        self, verified: VerifiedRevision, project_tree: str | None, top_tree: str | None = None
    ) -> VerifiedRevision:
        """Return a copy of the revision that includes a ZIP archive of each of its skills.

        If `project_tree` is None, there are no vendored copies or project settings, so skills are downloaded.
        `top_tree` is the whole commit. A skill in it is used if its files match the lock.

        Raise RenderError if a skill is unavailable or does not match its digest in the lock.
        """
        digests = frozenset(digest for member in verified.revision.members for digest in member.skills)
        if not digests:
            return verified
        if self._sources:
            check_sources(_parse_lock(verified), self._sources)
        # Knowing a digest must not be enough to get the copy that another namespace loaded.
        archives, namespace = verified.revision.skills, verified.revision.agent.namespace
        if any(digest not in archives and (namespace, digest) not in self._archives for digest in digests):
            archives = self._load(verified, digests, project_tree, top_tree)
        skills = {
            digest: self._archives.get((namespace, digest), partial(archives.__getitem__, digest))
            for digest in sorted(digests)
        }
        return replace(verified, revision=replace(verified.revision, skills=skills))

    def evict_unused(self) -> None:
        """Drop cached skills not used since the last call, and forget load errors to allow a retry."""
        self._archives.evict_unused()
        self._failures.clear()
        if self._downloads:
            self._downloads.end_poll()

    def _load(
        self, verified: VerifiedRevision, digests: frozenset[str], tree: str | None, top_tree: str | None
    ) -> dict[str, bytes]:
        lock = _parse_lock(verified)
        if tree and self._trees.config_path(tree) != CONFIG_FILE:  # An output branch has only copies.
            top_tree = self._trees.directory(tree, BRANCH_SKILLS)
        # Without this, the search for a fallback revision would repeat a failed download for every commit.
        sources = str([artifact.source for artifact in lock.artifacts])
        settings = [self._trees.entry(tree, name) for name in (".kagent", CONFIG_FILE) if tree]
        paths = [str(artifact.source.get("path", "")).strip("/") for artifact in lock.artifacts]
        directories = [self._trees.directory(top_tree, path) for path in paths if top_tree and path]
        checkout = _TreeFiles(self._trees, top_tree) if tree and top_tree else None
        key = lock.pair.namespace, digests, *directories, sources, *settings
        files = _TreeFiles(self._trees, tree) if tree else _DEFAULT_PROJECT
        run = partial(self._downloads.run, lock.pair.namespace, key) if self._downloads else None
        if key not in self._failures:
            try:
                return pack_skills(
                    kagent_render.load_skills(
                        lock, files, repository=self._local, checkout=checkout, run_download=run
                    )
                )
            except RenderError as error:
                self._failures[key] = error
        raise self._failures[key]


def _parse_lock(verified: VerifiedRevision) -> Lock:
    lock = read_lock(verified.lock, LOCK)
    assert isinstance(lock, Lock)
    return lock


class RepositorySkills:
    """Loads the skills of revisions that come from a cluster.

    The agent is looked up by name in the Git repository. If it is found, the vendored skills and download
    settings of its project are used.
    """

    def __init__(self, repository: Repository, root: str | None, options: SkillOptions) -> None:
        self._repository = repository
        self._trees = TreeCache(repository)
        self._lister = PairLister(self._trees, root)
        self._loader = SkillLoader(self._trees, options)
        self._projects: dict[AgentName, str] | None = None
        self._tip: Commit | None = None

    def attach(self, verified: VerifiedRevision) -> VerifiedRevision:
        """Return a copy of the revision that includes its skills. Raises RenderError."""
        if not any(member.skills for member in verified.revision.members):
            return verified
        if self._projects is None:
            self._projects = {}
            with suppress(RefError, ObjectError):  # The skills can still come from their own sources.
                self._tip = self._repository.tip()
                for agent, locations in self._lister.list_pairs(self._tip).locations.items():
                    self._projects[agent] = locations[0].root
        commit, root = self._tip, self._projects.get(verified.revision.agent)
        if commit is None or root is None:
            return self._loader.attach(verified, None)
        # After a rollback or a pause, only an earlier commit has the applied version of an in-tree skill.
        for _ in range(MAX_HISTORY_DEPTH):
            try:
                return self._loader.attach(verified, self._trees.directory(commit.tree, root), commit.tree)
            except ArtifactError as error:
                if error.reason is not Reason.LOCK_STALE or not commit.parent:
                    raise
            commit = self._repository.ancestor(commit.parent)
        raise RenderError(f"none of the last {MAX_HISTORY_DEPTH} commits has the skills that the lock pins")

    def forget(self) -> None:
        """Make the next `attach` read the Git ref again."""
        self._projects = None
        for cache in (self._trees, self._lister, self._loader):
            cache.evict_unused()


@dataclass(frozen=True, slots=True)
class _TreeFiles:
    """Gives kagent-render read access to the files in a Git tree, without a checkout."""

    trees: TreeCache
    tree: str

    def files(self, directory: str = "", *, hidden: bool = False, without: Collection[str] = ()) -> Listing:
        blobs, links = {}, {}
        top = self.trees.directory(self.tree, directory)
        directories = [(directory, top)] if top else []
        for parent, tree in directories:
            for name, entry in self.trees.entries(tree).items():
                path = f"{parent}/{name}" if parent else name
                if entry.is_directory:
                    directories.append((path, entry.id))
                elif entry.is_file and is_listed(path, directory, hidden=hidden, without=without):
                    blobs[path] = entry.id
                elif entry.is_link:
                    links[path] = entry.id
            if len(directories) + len(blobs) + len(links) > MAX_DIRECTORIES:
                raise ReadError(directory, "contains too many files")
        self.trees.prefetch({*blobs.values(), *links.values()})
        skipped = [
            SkippedEntry(path, SkipReason.LINK, self.trees.blob(blob).decode(errors="replace"))
            for path, blob in links.items()
        ]
        return Listing(tuple(sorted(blobs)), skipped=tuple(skipped))

    def read(self, path: str, limit: int = MAX_READ_BYTES) -> bytes:
        entry = self._entry(path)
        if entry is None or not entry.is_file:
            raise ReadError(path, "does not exist")
        self.trees.prefetch([entry.id])
        return check_size(path, self.trees.blob(entry.id), limit)

    def exists(self, path: str) -> bool:
        return self.mode(path) is not None

    def mode(self, path: str) -> int | None:
        entry = self._entry(path)
        if entry is None or not entry.is_file:
            return None
        return 0o755 if entry.mode & stat.S_IXUSR else 0o644

    def _entry(self, path: str) -> TreeEntry | None:
        return self.trees.entry(self.tree, self.trees.config_path(self.tree) if path == CONFIG_FILE else path)
