"""Read the files of the skills that a lock pins, or of a skill in a local directory."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from kagent_render.common.errors import RenderError
from kagent_render.common.fs import MemoryFiles, Reader, ReadError
from kagent_render.compiler.lock.model import Lock
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import Package, PackageFile, tree_digest
from kagent_render.manifests.packages.plugin import skill_directory
from kagent_render.manifests.packages.skill import SKILL_FILE, validate_skill
from kagent_render.manifests.renderconfig import read_config
from kagent_render.manifests.source_identity import parse_safe_identity
from kagent_render.manifests.toolpins import pack_definitions
from kagent_render.pipeline.fetch import digest_mismatch_error, fetch_artifacts
from kagent_render.pipeline.options import RunOptions, no_progress
from kagent_render.pipeline.roots import Root
from kagent_render.sources.readers import WorkTree


def load_skills(lock: Lock, project: Path | Reader) -> Mapping[str, MemoryFiles]:
    """Return the verified files of each skill in a lock, and of each selection of pinned tools, by digest.

    Skills are read from the vendored store, the cache or their source, with the same credentials as `render`.

    Args:
        lock: The lock of a revision from `load_revision`.
        project: The directory that contains `kagent-render.yaml`, or a reader for it.

    Raises:
        RenderError: A skill is unavailable or does not match the lock.
    """
    skills = {it.digest: _to_files(pack_definitions(it.tools)) for it in lock.pins}
    if not lock.artifacts:
        return skills
    files = WorkTree(project) if isinstance(project, Path) else project
    config, diagnostics = read_config(files)
    if config is None:
        raise RenderError(diagnostics[0].message, diagnostics[0].hint)
    sources = [source for it in lock.artifacts if (source := parse_safe_identity(dict(it.source)))]
    if len(sources) != len(lock.artifacts):
        raise RenderError("the lock contains an invalid artifact source", "render the agent again")
    directory = project if isinstance(project, Path) else Path()
    root = Root(directory, "", files, files, files, files, None, "", config, ())
    packages = fetch_artifacts(root, config, RunOptions(directory), sources, no_progress)

    for artifact, source in zip(lock.artifacts, sources, strict=True):
        package = packages[source]
        if isinstance(package, ArtifactError):
            raise package
        for skill in artifact.skills:
            content = package.directory(skill_directory(skill.name)) if artifact.manifest else package
            if (actual := tree_digest(content)) != skill.digest:
                raise digest_mismatch_error(source, skill.digest, actual, package.location, skill.name)
            skills[skill.digest] = _to_files(content)
    return skills


def load_skill_directory(name: str, directory: Path) -> tuple[str, MemoryFiles]:
    """Return the digest and files of an unpublished skill. Hidden files and symbolic links are left out.

    Raises:
        RenderError: The directory is unreadable or does not contain a valid skill called `name`.
    """
    reader = WorkTree(directory)
    try:
        reader.read(SKILL_FILE)
        listing = reader.files()
        if listing.unreadable:
            raise listing.unreadable[0]
        paths = [path for path in listing.paths if "/." not in f"/{path}"]
        package = Package({it: PackageFile(reader.read(it), reader.mode(it) == 0o755) for it in paths})
    except ReadError as error:
        hint = f"pass the path of the directory that contains `{SKILL_FILE}`"
        raise RenderError(f"cannot read the skill in `{directory}`: {error}", hint) from None
    for problem, advice in validate_skill(package, name):
        raise RenderError(f"the skill in `{directory}` is invalid: {problem}", advice)
    return tree_digest(package), _to_files(package)


def _to_files(package: Package) -> MemoryFiles:
    return MemoryFiles(
        {path: file.data for path, file in package.files.items()},
        frozenset(path for path, file in package.files.items() if file.executable),
    )
