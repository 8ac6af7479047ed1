"""Read the files of the skills that a lock pins, or of a skill in a local directory."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import MemoryFiles, Reader
from kagent_render.compiler.lock.model import Lock
from kagent_render.compiler.skills import Packages
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import Package, tree_digest
from kagent_render.manifests.packages.plugin import skill_directory
from kagent_render.manifests.renderconfig import read_config
from kagent_render.manifests.source_identity import format_source, parse_safe_identity
from kagent_render.manifests.toolpins import pack_definitions
from kagent_render.pipeline.fetch import download_locked, fetch_artifacts, to_selection
from kagent_render.pipeline.options import RunOptions, no_progress
from kagent_render.pipeline.roots import Root
from kagent_render.pipeline.working_copy import WorkingCopy, read_skill_directory
from kagent_render.sources.files.readers import WorkTree


def load_skills(
    lock: Lock,
    project: Path | Reader,
    *,
    repository: Path | None = None,
    fetched: Packages | None = None,
    checkout: Reader | None = None,
    run_download: Callable[[Callable[[], Packages]], Packages] | None = None,
) -> Mapping[str, MemoryFiles]:
    """Return the verified files of a lock's skills and pinned tool definitions, keyed by digest.

    Skills are read from the vendored store, the cache or their source, with the same credentials as `render`.

    Args:
        lock: The lock of a revision from `load_revision`.
        project: The directory that contains `kagent-render.yaml`, or a reader for it.
        repository: A local Git repository. Commits that it contains are not downloaded.
        checkout: The files of the whole repository. A skill there that matches the lock is not downloaded.
        fetched: Artifacts that need not be read again.
        run_download: Calls the function that uses the network, for example on another thread.

    Raises:
        RenderError: A skill is unavailable or does not match the lock.
    """
    skills = {pin.digest: _to_files(pack_definitions(pin.tools)) for pin in lock.pins}
    if not lock.artifacts:
        return skills
    files = WorkTree(project) if isinstance(project, Path) else project
    config, diagnostics = read_config(files)
    if config is None:
        raise RenderError(diagnostics[0].message, diagnostics[0].hint)
    sources = [
        source for artifact in lock.artifacts if (source := parse_safe_identity(dict(artifact.source)))
    ]
    if len(sources) != len(lock.artifacts):
        raise RenderError("the lock contains an invalid artifact source", "render the agent again")
    directory = project if isinstance(project, Path) else Path()
    root = Root(directory, "", files, files, files, checkout or files, repository, "", config, ())
    known = {source: result for source, result in (fetched or {}).items() if isinstance(result, Package)}
    for artifact, source in zip(lock.artifacts, sources, strict=True):
        # An agent and its sub-agents may select different skills of one plugin.
        selections = [to_selection(other) for other in lock.artifacts if other.source == artifact.source]
        if source not in known and (local := WorkingCopy(root).read_locked(source, selections)):
            known[source] = local
        if source not in known and source.is_in_tree:
            message = f"{format_source(source)} does not have the files that the lock pins"
            raise ArtifactError(
                Reason.LOCK_STALE, message, hint="run `kagent-render render`, commit and push"
            )
    missing = [source for source in sources if source not in known]
    offline = RunOptions(directory, offline=True)
    packages: Packages = {**known, **fetch_artifacts(root, config, offline, missing, no_progress)}
    if remote := [source for source in missing if _needs_download(packages[source])]:
        download = partial(download_locked, config, lock, remote)
        packages = {**packages, **(run_download(download) if run_download else download())}

    for artifact, source in zip(lock.artifacts, sources, strict=True):
        package = packages[source]
        if isinstance(package, ArtifactError):
            raise package
        assert isinstance(package, Package)
        for skill in artifact.skills:
            content = package.directory(skill_directory(skill.name)) if artifact.manifest else package
            if tree_digest(content) != skill.digest:
                # With the actual digest, the lock's author could get a skill that only the server can read.
                raise ArtifactError(
                    Reason.ARTIFACT_DIGEST_MISMATCH,
                    f"{format_source(source)} does not match the lock for the skill `{skill.name}`",
                    hint="run `kagent-render verify`, and check the source and the lock for tampering",
                )
            skills[skill.digest] = _to_files(content)
    return skills


def _needs_download(outcome: object) -> bool:
    return isinstance(outcome, ArtifactError) and outcome.reason is Reason.ARTIFACT_UNAVAILABLE_OFFLINE


def load_skill_directory(name: str, directory: Path) -> tuple[str, MemoryFiles]:
    """Return the digest and files of an unpublished skill. Hidden files and symbolic links are left out.

    Raises:
        RenderError: The directory is unreadable or does not contain a valid skill called `name`.
    """
    package = read_skill_directory(name, directory)
    return tree_digest(package), _to_files(package)


def _to_files(package: Package) -> MemoryFiles:
    return MemoryFiles(
        {path: file.data for path, file in package.files.items()},
        frozenset(path for path, file in package.files.items() if file.executable),
    )
