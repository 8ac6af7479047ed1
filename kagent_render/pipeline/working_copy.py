"""Find or use local edits to skills that are pinned to a commit of the project's own repository."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from kagent_render.artifacts.own_repository import OwnRepository
from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.errors import RenderError
from kagent_render.common.fs import Reader, ReadError
from kagent_render.compiler.prepare import Preparation
from kagent_render.compiler.preview import map_templates
from kagent_render.compiler.skills import artifact_fields
from kagent_render.compiler.usage import collect_templates
from kagent_render.manifests.hub import AgentTemplate, ArtifactSource, GitSource, Inventory, Skill
from kagent_render.manifests.packages.package import Package, PackageFile, tree_digest
from kagent_render.manifests.packages.plugin import skill_directory
from kagent_render.manifests.packages.skill import SKILL_FILE, validate_skill
from kagent_render.pipeline.roots import Root
from kagent_render.sources.readers import WorkTree


def read_skill_directory(name: str, directory: Path) -> Package:
    """Read an unpublished skill. Hidden files and symbolic links are left out.

    Raises:
        RenderError: The directory is unreadable or does not contain a valid skill called `name`.
    """
    reader = WorkTree(directory)
    try:
        reader.read(SKILL_FILE)
        package = _read_files(reader, "")
    except ReadError as error:
        hint = f"pass the path of the directory that contains `{SKILL_FILE}`"
        raise RenderError(f"cannot read the skill in `{directory}`: {error}", hint) from None
    for problem, advice in validate_skill(package, name):
        raise RenderError(f"the skill in `{directory}` is invalid: {problem}", advice)
    return package


def _read_files(reader: Reader, directory: str) -> Package:
    listing, start = reader.files(directory), len(directory) + bool(directory)
    if listing.unreadable:
        raise listing.unreadable[0]
    paths = (path for path in listing.paths if not _is_hidden(path[start:]))
    return Package({it[start:]: PackageFile(reader.read(it), reader.mode(it) == 0o755) for it in paths})


def _is_hidden(path: str) -> bool:
    return "/." in f"/{path}"


def _list_skills(template: AgentTemplate) -> Iterator[tuple[str, ArtifactSource, str]]:
    """Yield the name, artifact and directory within that artifact of each skill that a template uses."""
    yield from ((skill.name, skill.source, "") for skill in template.skills)
    yield from ((name, it.source, skill_directory(name)) for it in template.plugins for name in it.skills)


def _join(source: ArtifactSource, inner: str) -> str:
    return "/".join(part for part in f"{source.path}/{inner}".split("/") if part not in ("", "."))


class LocalSkills:
    """Replaces pinned skills with local directories for a local run, so that they are not downloaded.

    `directories` maps skill names to the directories that the user chose. Any other skill that is pinned to
    the project's own repository is replaced with its working copy. `packages` collects the files, keyed by a
    placeholder Git source.
    """

    def __init__(self, root: Root, directories: Mapping[str, Path]) -> None:
        self.packages: dict[ArtifactSource, Package] = {}
        self._top, self._directories = root.repository, directories
        self._own = OwnRepository(root.repository)

    def apply(self, inventory: Inventory) -> Inventory:
        """Return the project's objects with skills replaced. Raise RenderError for an invalid skill."""
        return map_templates(inventory, self._replace)

    def _replace(self, template: AgentTemplate) -> AgentTemplate:
        local = {}
        for name, source, inner in _list_skills(template):
            if (package := self._read(name, source, inner)) is not None:
                origin = GitSource("https://localhost/working-copy", tree_digest(package).partition(":")[2])
                local[name] = Skill(name, ArtifactSource(origin))
                self.packages[local[name].source] = package
        if not local:
            return template
        skills = [local.pop(skill.name, skill) for skill in template.skills]
        plugins = [
            replace(it, skills=tuple(n for n in it.skills if n not in local)) for it in template.plugins
        ]
        return replace(
            template, skills=(*skills, *local.values()), plugins=tuple(it for it in plugins if it.skills)
        )

    def _read(self, name: str, source: ArtifactSource, inner: str) -> Package | None:
        if name in self._directories:
            return read_skill_directory(name, self._directories[name])
        if self._top and (path := _join(source, inner)) and self._own.is_source_of(source.origin):
            with suppress(ReadError):
                package = replace(_read_files(WorkTree(self._top), path), location=str(self._top / path))
                return package if SKILL_FILE in package.files else None
        return None


def check_working_copies(root: Root, preparation: Preparation) -> Iterator[Diagnostic]:
    """Warn about each skill whose directory in this repository differs from its pinned commit."""
    own = OwnRepository(root.repository)
    for template in collect_templates(it.graph for it in preparation.pairs).values():
        fields = {source: field for field, source in artifact_fields(template)}
        for name, source, inner in _list_skills(template):
            package, path = preparation.packages.get(source), _join(source, inner)
            if not (isinstance(package, Package) and path and root.repository_files.files(path).paths):
                continue
            pinned = package.directory(inner) if inner else package
            changed = _find_changed_file(root.repository_files, path, pinned)
            if changed and own.is_source_of(source.origin):
                yield template.document.diagnostic(
                    Reason.SKILL_PIN_OUTDATED,
                    (*fields[source], "git", "commit"),
                    f"`{path}/{changed}` has changed, but the agent still gets the pinned commit's version",
                    hint=f"to deploy the change, commit it and run `kagent-render upgrade {name}`",
                    severity=Severity.WARNING,
                )


def _find_changed_file(reader: Reader, directory: str, pinned: Package) -> str | None:
    """Return the first file in `directory` that differs from `pinned`, ignoring hidden files and symlinks."""
    links = tuple(f"{it.path.removeprefix(f'{directory}/')}/" for it in reader.files(directory).skipped)
    try:
        files = _read_files(reader, directory).files
    except ReadError:
        return None
    paths = (it for it in sorted({*files, *pinned.files}) if not _is_hidden(it))
    return next(
        (it for it in paths if files.get(it) != pinned.files.get(it) and not f"{it}/".startswith(links)), None
    )
