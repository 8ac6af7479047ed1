"""Work with skills in the project's own repository.

A team often keeps a skill, such as `skills/triage`, beside its agents. A manifest can refer to it in two
ways. With a `commit` of all zeros, the skill is *in-tree*: the agent gets whatever the directory holds in the
commit that is rendered. With a real commit, the agent gets that version, even after someone edits the
directory.

`WorkingCopy` reads such directories, and `LocalSkills` substitutes them for the pinned versions in a local
run. The `check_` functions warn if a pin lags behind the directory, or names a commit that was not merged.
"""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from functools import cache
from pathlib import Path

from kagent_render.artifacts.archive.tree import FileTree, parse_entry_path
from kagent_render.artifacts.own_repository import REF_COMMENT, OwnRepository
from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.document import Document
from kagent_render.common.fs import MemoryFiles, Reader, ReadError, Subdirectory
from kagent_render.common.net import SizeLimits
from kagent_render.compiler.lock.model import Lock, LockedSkill
from kagent_render.compiler.resolve.skills import artifact_fields
from kagent_render.compiler.tree.usage import collect_templates
from kagent_render.manifests import v0
from kagent_render.manifests.hub import AgentTemplate, ArtifactSource, GitSource, Skill
from kagent_render.manifests.index import ObjectIndex, map_templates
from kagent_render.manifests.packages.errors import ArchiveError, ArtifactError
from kagent_render.manifests.packages.locations import format_directories
from kagent_render.manifests.packages.package import (
    LockedContent,
    Package,
    PackageFile,
    PinnedSelection,
    skill_directory,
    survey_paths,
    tree_digest,
)
from kagent_render.manifests.packages.plugin import MANIFEST_FILE, select_plugin_files
from kagent_render.manifests.packages.published import check_published_skill
from kagent_render.manifests.packages.skill import SKILL_FILE
from kagent_render.manifests.source_identity import parse_safe_identity
from kagent_render.pipeline.preparation import Preparation
from kagent_render.pipeline.projects import OpenedProject
from kagent_render.sources.files.checkout import is_within
from kagent_render.sources.files.readers import WorkTree
from kagent_render.sources.git.objects import is_object_id


def read_skill_directory(name: str, directory: Path) -> Package:
    """Read an unpublished skill. Hidden files are left out.

    Raises:
        RenderError: The directory is unreadable or does not contain a valid skill called `name`.
    """
    reader = WorkTree(directory)
    try:
        reader.read(SKILL_FILE)
        listing = reader.files()
        if listing.unreadable:
            raise listing.unreadable[0]
        files = {path: _read_file(reader, path) for path in listing.paths if "/." not in f"/{path}"}
        links = {
            link.path: link.target for link in listing.skipped if link.target and "/." not in f"/{link.path}"
        }
        package = _build_package(directory.resolve().name, files, links)
    except ArchiveError as error:
        raise RenderError(
            f"cannot use the skill in `{directory}`: {error.message}", "fix or remove that file"
        ) from None
    except ReadError as error:
        hint = f"pass the path of the directory that contains `{SKILL_FILE}`"
        if found := [str(path.parent) for path in sorted(directory.rglob(SKILL_FILE))]:
            hint += f": {format_directories(found)}"
        raise RenderError(f"cannot read the skill in `{directory}`: {error}", hint) from None
    for problem, advice in check_published_skill(package, name):
        raise RenderError(f"the skill in `{directory}` is invalid: {problem}", advice)
    return package


def load_skill_directory(name: str, directory: Path) -> tuple[str, MemoryFiles]:
    """Return the digest and files of an unpublished skill. Hidden files are left out.

    Raises:
        RenderError: The directory is unreadable or does not contain a valid skill called `name`.
    """
    package = read_skill_directory(name, directory)
    return tree_digest(package), package.to_memory()


def _build_package(directory: str, files: Mapping[str, PackageFile], links: Mapping[str, str]) -> Package:
    """Resolve the links of a `directory`, in which their paths start. Raises ArchiveError for a broken one.

    As in a download, a link that leaves the directory is listed in `outside`, which makes a skill invalid.
    """
    tree, outside = FileTree(SizeLimits()), []
    for path, file in sorted(files.items()):
        tree.add(parse_entry_path(path.encode()), file)
    for path, target in sorted(links.items()):
        name = parse_entry_path(path.encode())
        parent = posixpath.dirname(_join(directory, name))
        destination = posixpath.normpath(posixpath.join(parent, target))
        # The target is absolute, is above the repository, or is elsewhere in it.
        if destination.partition("/")[0] in ("", "..") or not is_within(destination, directory):
            outside.append(name)
        else:
            relative = posixpath.relpath(f"/{destination}", f"/{parent}")
            tree.add_symbolic_link(name, relative.encode(errors="replace"))
    return replace(tree.to_package(), outside=tuple(outside))


def _read_file(reader: Reader, path: str) -> PackageFile:
    return PackageFile(reader.read(path), reader.mode(path) == 0o755)


def list_skills(template: AgentTemplate) -> Iterator[tuple[str, ArtifactSource, str]]:
    """Yield the name, artifact and directory within that artifact of each skill that a template uses."""
    for skill in template.skills:
        yield skill.name, skill.source, ""
    for plugin in template.plugins:
        yield from ((name, plugin.source, skill_directory(name)) for name in plugin.skills)


def _join(*paths: str) -> str:
    return "/".join(part for part in "/".join(paths).split("/") if part not in ("", "."))


class WorkingCopy:
    """Reads skills from the same version of the repository as a project: the working tree or a commit.

    Attributes:
        problems: Why a directory that was read is unusable, such as a dangling link, by its path.
    """

    def __init__(self, project: OpenedProject) -> None:
        self._project, self._own = project, OwnRepository(project.repository)
        self._files = (
            Subdirectory(project.repository_files, project.top) if project.top else project.repository_files
        )
        self.problems: dict[str, str] = {}
        self._read = cache(self._read_directory)

    def read_in_tree(self, source: ArtifactSource) -> Package | ArtifactError:
        """Return the files of an in-tree skill or plugin, or the reason why they cannot be used."""
        checkout = self._project.checkout
        hint = "set `path` to the skill's own directory, from the top of the repository, and `git add` it"
        # Such a skill would contain the lock that has its digest.
        if is_within(checkout.project_path, source.path):
            problem = "it contains the project"
        elif (package := self._read(source.path)) and package.files:
            return replace(package, location=str(self._project.directory / checkout.to_project(source.path)))
        else:
            problem = self.problems.get(source.path, f"Git has no `{SKILL_FILE}` or `{MANIFEST_FILE}` there")
            if source.path not in self.problems and (others := self._list_other_skills(source.path)):
                hint = f"under `spec.skills`, set `path` to one of {format_directories(others)}"
        return ArtifactError(
            Reason.ARTIFACT_NOT_FOUND,
            f"cannot use the directory `{sanitize_text(source.path or '.')}`: {problem}",
            hint=hint,
        )

    def _list_other_skills(self, directory: str) -> list[str]:
        """Return the repository's skills outside `directory` itself, those below it first."""
        paths = self._files.files("", hidden=True, without=(".git",)).paths
        others = [found for found in survey_paths(paths).skills if found != directory]
        return sorted(others, key=lambda found: not is_within(found, directory))

    def read_skill(self, source: ArtifactSource, inner: str) -> Package | None:
        """Return the current files of a skill, or None if it is not a skill of this repository.

        `inner` is the skill's directory in a plugin, or empty if `source` is a single skill.
        """
        if not self._files.exists(_join(source.path, inner, SKILL_FILE)):
            return None
        is_own = source.is_in_tree or self._own.is_source_of(source.origin)
        package = self._read(_join(source.path)) if is_own else None
        return package.directory(inner) if package and inner else package

    def read_locked(
        self, source: ArtifactSource, list_locked: Callable[[], Iterable[PinnedSelection]]
    ) -> Package | None:
        """Return the files at a Git source's path if they match its digests in the locks, or else None.

        A squash merge discards the pinned commit, and a shallow clone lacks it, but both have these files.
        """
        package = self._read(_join(source.path)) if isinstance(source.origin, GitSource) else None
        if package is None:
            return None
        verified: dict[str, PackageFile] = {}
        for selection in list_locked():
            # No digest covers a plugin's other skills, so they may differ from the commit.
            selected = select_plugin_files(package, selection.skills) if selection.manifest else package
            if tree_digest(selected) != selection.tree_digest:
                return None
            verified.update(selected.files)
        return Package(verified, location="the files in this repository") if verified else None

    def read_skills(self, lock: Lock) -> dict[LockedSkill, Package]:
        """Return the current files of those skills of a lock that belong to this repository."""
        current = {}
        for artifact in lock.artifacts:
            source = parse_safe_identity(dict(artifact.source))
            if source is None:
                continue
            for skill in artifact.skills:
                if files := self.read_skill(source, skill_directory(skill.name) if artifact.manifest else ""):
                    current[skill] = files
        return current

    def _read_directory(self, directory: str) -> Package | None:
        """Read a skill or plugin as a commit would hold it. Return None if there is no usable one."""
        if not any(self._files.exists(_join(directory, name)) for name in (SKILL_FILE, MANIFEST_FILE)):
            return None
        try:
            listing = self._files.files(directory, hidden=True, without=(".git",))
            links = {entry.path: entry.target for entry in listing.skipped if entry.target}
            paths = {*listing.paths, *links}
            if isinstance(self._files, WorkTree):
                paths = self._own.select_publishable(directory, paths)
            names = {path: path.removeprefix(f"{directory}/") for path in paths}
            files = {names[path]: _read_file(self._files, path) for path in paths if path not in links}
            return _build_package(
                directory, files, {names[path]: links[path] for path in paths if path in links}
            )
        except (ReadError, ArchiveError) as error:
            self.problems[directory] = error.message
            return None


class LocalSkills:
    """Replaces pinned skills with local directories for a local run, so that they are not downloaded.

    `directories` maps skill names to the directories that the user chose. Any other skill that is pinned to
    the project's own repository is replaced with its working copy. `packages` collects the files, keyed by a
    placeholder Git source.
    """

    def __init__(self, project: OpenedProject, directories: Mapping[str, Path]) -> None:
        self.packages: dict[ArtifactSource, Package] = {}
        self._top, self._directories = project.repository, directories
        self._working_copy = WorkingCopy(project)

    def apply(self, index: ObjectIndex) -> ObjectIndex:
        """Return the project's objects with skills replaced. Raise RenderError for an invalid skill."""
        return map_templates(index, self._replace)

    def _replace(self, template: AgentTemplate) -> AgentTemplate:
        local = {}
        for name, source, inner in list_skills(template):
            if (package := self._read(name, source, inner)) is not None:
                origin = GitSource("https://localhost/working-copy", tree_digest(package).partition(":")[2])
                local[name] = Skill(name, ArtifactSource(origin))
                self.packages[local[name].source] = package
        if not local:
            return template
        # What remains in `local` came from plugins. Those skills leave their plugin, and are listed by
        # themselves.
        skills = [local.pop(skill.name, skill) for skill in template.skills]
        plugins = [
            replace(plugin, skills=tuple(name for name in plugin.skills if name not in local))
            for plugin in template.plugins
        ]
        return replace(
            template,
            skills=(*skills, *local.values()),
            plugins=tuple(plugin for plugin in plugins if plugin.skills),
        )

    def _read(self, name: str, source: ArtifactSource, inner: str) -> Package | None:
        if name in self._directories:
            return read_skill_directory(name, self._directories[name])
        if self._top and (package := self._working_copy.read_skill(source, inner)):
            return replace(package, location=str(self._top / _join(source.path, inner)))
        if problem := self._working_copy.problems.get(_join(source.path)):
            raise RenderError(
                f"cannot use the skill in `{source.path}`: {problem}", "fix or remove that file"
            )
        return None


def check_working_copies(project: OpenedProject, preparation: Preparation) -> Iterator[Diagnostic]:
    """Warn about each skill whose directory in this repository differs from its pinned commit."""
    working_copy = WorkingCopy(project)
    for template in collect_templates(pair.graph for pair in preparation.pairs).values():
        fields = {source: field for field, source in artifact_fields(template)}
        for name, source, inner in list_skills(template):
            current = None if source.is_in_tree else working_copy.read_skill(source, inner)
            if current is None and _join(source.path) not in working_copy.problems:
                continue
            # Take the pinned version's digest from its files if we have them, and otherwise from the locks.
            pinned, digests = preparation.packages.get(source), set()
            if isinstance(pinned, LockedContent):
                digests = {locked.skills[name] for locked in pinned.selections if name in locked.skills}
                pinned = pinned.copy
            if isinstance(pinned, Package) and (files := pinned.directory(inner) if inner else pinned).files:
                digests = {tree_digest(files)}
            if digests and (current is None or tree_digest(current) not in digests):
                field = (*fields[source], "git", "commit")
                yield report_unpinned_edit(template.document, field, _join(source.path, inner), name)


def report_unpinned_edit(document: Document, field: FieldPath, directory: str, name: str) -> Diagnostic:
    """Return the warning for an edited skill, whose pin is at `field`."""
    return document.diagnostic(
        Reason.SKILL_PIN_OUTDATED,
        field,
        f"`{directory or '.'}` has changed, but a deployed agent still gets the pinned commit's version",
        hint=f"to deploy the change, commit it and run `kagent-render upgrade {name}`",
        severity=Severity.WARNING,
    )


def check_followed_branches(project: OpenedProject, preparation: Preparation) -> Iterator[Diagnostic]:
    """Warn about each pinned commit of this repository that is not on the branch that its comment names.

    kagent clones the commit when an agent starts, which can fail once no branch contains the commit.
    """
    own = OwnRepository(project.repository)
    contains = cache(own.branch_contains)
    for document, field, origin in _list_git_pins(preparation):
        if not is_object_id(origin.commit) or not own.is_source_of(origin):
            continue
        # A pin names its branch in a comment, as in `commit: 1a2b... # main`, which only the raw line has.
        position = document.position(field)
        lines = project.checkout.peek(project.checkout.to_repository(position.path)).splitlines()
        comment = REF_COMMENT.search(
            b"".join(lines[position.line - 1 : position.line]).decode(errors="replace")
        )
        branch = comment[1] if comment else own.default_branch()
        if is_contained := contains(branch, origin.commit):
            continue
        problem, severity = f"`{branch}` does not contain it", Severity.WARNING
        remedy = "run `kagent-render upgrade`" if field[-1] == "commit" else "pin a commit"
        hint = f"merge with a merge commit; after a squash or rebase, {remedy} on `{branch}`"
        if is_contained is None:
            problem, severity = f"this clone lacks the history to find it in `{branch}`", Severity.INFO
            hint = "check again in a full clone"
        yield document.diagnostic(
            Reason.SKILL_COMMIT_NOT_MERGED,
            field,
            f"kagent clones this commit, but {problem}",
            hint=hint,
            severity=severity,
        )


def _list_git_pins(preparation: Preparation) -> Iterator[tuple[Document, FieldPath, GitSource]]:
    for template in collect_templates(pair.graph for pair in preparation.pairs).values():
        for field, source in artifact_fields(template):
            if isinstance(source.origin, GitSource) and not source.is_in_tree:
                yield template.document, (*field, "git", "commit"), source.origin
    for agent in preparation.v0_agents:
        if not agent.compiled:
            continue
        for field, _, skill in v0.list_skills(agent.document):
            if "gitRefs" in field:
                yield agent.document, (*field, "ref"), GitSource(str(skill.get("url")), str(skill.get("ref")))
