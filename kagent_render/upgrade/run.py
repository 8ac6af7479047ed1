"""Look up the current version of each pin, update the manifests and render them."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from os.path import normpath
from pathlib import Path
from typing import Final

from kagent_render.artifacts.own_repository import OwnRepository
from kagent_render.common.diagnostics.model import Diagnostic, Severity, deduplicate
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.warnings import settle_warnings
from kagent_render.common.diagnostics.wording import plural, suggest
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.document import Document
from kagent_render.common.fs import CONFIG_FILE, MemoryFiles, ReadError
from kagent_render.common.values import value_class
from kagent_render.compiler.resolve.skills import SkillDelivery, SkillRequest
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import SAME_COMMIT, ArtifactSource, GitSource
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import LockedContent, Package
from kagent_render.manifests.packages.plugin import select_plugin_files
from kagent_render.manifests.packages.servers import MCP_FILE
from kagent_render.manifests.renderconfig import read_config
from kagent_render.pipeline.fetch import fetch_packages
from kagent_render.pipeline.images import read_locked_digests
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.pipeline.own_skills import report_unpinned_edit
from kagent_render.pipeline.projects import (
    OpenedProject,
    open_commit,
    open_projects,
    require_work_tree,
    translate_output_errors,
)
from kagent_render.pipeline.render import plan_project, write_project
from kagent_render.pipeline.results import ProjectReport
from kagent_render.sources.discovery import discover_sources
from kagent_render.sources.files.edits import EditedFiles, FileEdit, write_edits
from kagent_render.upgrade.lookups import Lookups
from kagent_render.upgrade.pins import Pin, find_pins
from kagent_render.upgrade.releases import parse_release
from kagent_render.upgrade.runtimes import CreditedRuntimes, check_labels, report_unchecked

_MAX_PASSES: Final = 5
"""The maximum number of times that the manifests are edited and read again.

One pass may not be enough, because a pin can be written in both a patch and its base.
"""


@value_class
class Update:
    """An outdated pin. `current` is empty if the manifest has only a tag or branch so far.

    `tag` is the newer release that `latest` belongs to, or empty if the pin keeps its tag.
    """

    project: OpenedProject
    pin: Pin
    current: str
    latest: str
    tag: str = ""


@value_class
class NewerRelease:
    """A release that a pin does not move to, because it follows an older tag."""

    project: OpenedProject
    pin: Pin
    tag: str


@value_class
class UpgradeResult:
    """The outdated pins, one report for each project, and whether the files were changed.

    `is_blocked` says whether an error prevents all edits. A pin that cannot be looked up does not.
    """

    updates: Sequence[Update]
    reports: Sequence[ProjectReport]
    releases: Sequence[NewerRelease] = ()
    is_blocked: bool = False
    written: bool = False

    @property
    def failed(self) -> bool:
        """Whether any project has an error."""
        return any(diagnostic.is_error for report in self.reports for diagnostic in report.diagnostics)


@value_class
class _FailedLookup:
    diagnostic: Diagnostic


_Finding = Update | NewerRelease | _FailedLookup | Diagnostic


def upgrade_projects(
    options: RunOptions, names: Collection[str], progress: Progress, *, dry_run: bool, latest: bool = False
) -> UpgradeResult:
    """Update the pinned versions in the projects at `options.path`, then render the projects.

    If a project does not compile afterwards, the manifests are restored.

    Args:
        options: Where the projects are and how to compile them.
        names: Limits the upgrade to the pins of these objects, skills or images. Empty means all pins.
        progress: Called with a description of each step.
        dry_run: Only find the outdated pins.
        latest: Move each pin that follows a version tag to the newest release.

    Raises:
        RenderError: A name matches no pin, or a file cannot be written.
    """
    finder = _UpdateFinder(options, names, progress, latest=latest)
    found = finder.find()
    if dry_run or found.is_blocked or not found.updates:
        return found
    unlocked = frozenset(update.pin.value for update in found.updates if update.pin.is_in_lock)
    options = replace(options, unlocked_images=unlocked, allows_unreachable=True)
    with ExitStack() as rollback:
        _edit_manifests(found.updates, finder, rollback)
        projects = open_projects(options, nested=True)
        plans = [_plan(project, options, progress) for project in projects]
        if any(planned.plan is None for planned in plans):
            return replace(found, reports=_merge_reports(found.reports, plans))
        rollback.pop_all()
    reports = [write_project(planned, progress) for planned in plans]
    return replace(found, reports=_merge_reports(found.reports, reports), written=True)


def _merge_reports(earlier: Iterable[ProjectReport], later: Iterable[ProjectReport]) -> list[ProjectReport]:
    return [
        replace(report, diagnostics=deduplicate([*before.diagnostics, *report.diagnostics]))
        for before, report in zip(earlier, later, strict=True)
    ]


def _plan(project: OpenedProject, options: RunOptions, progress: Progress) -> ProjectReport:
    with translate_output_errors(project):
        return plan_project(project, options, progress, keep_going=False, allow_empty=False)


def _edit_manifests(updates: Sequence[Update], finder: _UpdateFinder, rollback: ExitStack) -> None:
    """Edit the manifests until no selected pin is outdated, and register how to undo each edit."""
    for _ in range(_MAX_PASSES):
        edits = list(_build_edits(updates))
        write_edits(edits)
        rollback.callback(
            write_edits, [FileEdit(edit.path, edit.after or b"", edit.before) for edit in edits]
        )
        updates = [update for update in finder.find().updates if update.tag or not update.pin.is_in_lock]
        if not updates:
            return
    raise RenderError(
        f"a pin in `{updates[0].pin.document.path}` is shared by sources whose latest versions differ",
        "nothing was written; give each image or repository its own pin",
    )


def _build_edits(updates: Iterable[Update]) -> Iterator[FileEdit]:
    changes: defaultdict[tuple[Path, str], dict[tuple[int, int], str]] = defaultdict(dict)
    for update in updates:
        if update.tag or not update.pin.is_in_lock:
            for place in update.pin.occurrences:
                path = Path(normpath(update.project.directory / place.path))
                for start, end, text in update.pin.replacements(place, update.latest, update.tag):
                    changes[path, place.text][start, end] = text
    for (path, before), replacements in changes.items():
        after = before
        for (start, end), text in sorted(replacements.items(), reverse=True):
            after = after[:start] + text + after[end:]
        yield FileEdit(path, *(text.encode(errors="surrogateescape") for text in (before, after)))


class _UpdateFinder:
    """Finds the outdated pins. Each tag, branch and S3 key is looked up once per project."""

    def __init__(
        self, options: RunOptions, names: Collection[str], progress: Progress, *, latest: bool
    ) -> None:
        self._options, self._names, self._progress = options, set(names), progress
        self._wants_newest_release = latest
        self._lookups: dict[Path, Lookups] = {}
        self._known_names: set[str] = set()

    def find(self) -> UpgradeResult:
        updates: list[Update] = []
        releases: list[NewerRelease] = []
        reports, is_blocked = [], False
        for project in open_projects(self._options, nested=True):
            with translate_output_errors(project):
                found = list(self._examine(project))
            updates += (result for result in found if isinstance(result, Update))
            releases += (result for result in found if isinstance(result, NewerRelease))
            problems = deduplicate(result for result in found if isinstance(result, Diagnostic))
            problems = settle_warnings(
                problems, project.config.accept if project.config else (), strict=self._options.strict
            )
            is_blocked |= any(problem.is_error for problem in problems)
            failures = deduplicate(result.diagnostic for result in found if isinstance(result, _FailedLookup))
            reports.append(ProjectReport(project, [*problems, *failures]))
        result = UpgradeResult(updates, reports, releases, is_blocked)
        if not is_blocked and (unknown := sorted(self._names - self._known_names)):
            similar = suggest(unknown[0], sorted(self._known_names))
            usage = (
                "pass the name of a skill, image or object with a pin; to select a directory, use `--path`"
            )
            raise RenderError(
                f"no pin matches `{unknown[0]}`", f"did you mean `{similar}`?" if similar else usage
            )
        return result

    def _examine(self, project: OpenedProject) -> Iterator[_Finding]:
        written = project.checkout.documents(project.checkout.to_repository(CONFIG_FILE))
        pins = list(find_pins(project.checkout, written))
        config = project.config or _read_unpinned_config(project, pins)
        if config is None:
            yield from project.diagnostics
            return
        require_work_tree(project)
        sources = discover_sources(project.reader, config, checkout=project.checkout)
        yield from (diagnostic for diagnostic in sources.diagnostics if diagnostic.is_error)
        pins += find_pins(
            project.checkout,
            sources.documents,
            sources.entrypoints,
            partial(rebuild_objects, project, config),
        )
        if unsafe := next((pin for pin in pins if pin.has_credentials), None):
            message, hint = "the address must not contain credentials", "remove the user name and password"
            yield unsafe.document.diagnostic(
                Reason.INVALID_SPEC, unsafe.field, message, hint=hint, sensitive=True
            )
            return
        self._known_names.update(*(pin.names for pin in pins))
        pins = [pin for pin in pins if not self._names or self._names & pin.names]
        yield from self._compare(project, config, [pin for pin in pins if pin.value != SAME_COMMIT])

    def _compare(
        self, project: OpenedProject, config: RenderConfig, pins: Sequence[Pin]
    ) -> Iterator[_Finding]:
        own, checked_out = OwnRepository(project.repository), {}
        for pin in pins:
            if isinstance(ref := pin.tracks, GitSource) and own.is_source_of(GitSource(ref.url, pin.version)):
                checked_out[id(pin)] = own.commit_to_pin(ref.commit, pin.directory)
        lookups = self._lookups.setdefault(project.directory, Lookups(config))
        remote = [pin for pin in pins if pin.tracks and not checked_out.get(id(pin))]
        self._progress(f"Looking up {plural(len(remote), 'version')}")
        lookups.prefetch(remote, self._options.jobs)
        locked = read_locked_digests(project, config)
        for pin in pins:
            current = locked.get(pin.value, "") if pin.is_in_lock else pin.version
            if pin.tracks is None:
                yield _report_untracked(pin)
            elif head := checked_out.get(id(pin)):
                if pin.directory and own.has_uncommitted(pin.directory):
                    name = get_field(pin.document.value, *pin.field[:-3], "name") or pin.document.ref.name
                    yield report_unpinned_edit(pin.document, pin.field, pin.directory, str(name))
                yield from self._move(Update(project, pin, current, head), config)
            else:
                yield from self._compare_remote(project, config, pin, current)

    def _compare_remote(
        self, project: OpenedProject, config: RenderConfig, pin: Pin, current: str
    ) -> Iterator[_Finding]:
        assert pin.tracks is not None
        lookups = self._lookups[project.directory]
        version = lookups.find_version(pin.tracks)
        if isinstance(version, ArtifactError):
            yield _report_failed_lookup(pin, current, version)
            return
        if current and version != current.lower() and _was_tag_moved(project, pin, current):
            yield _report_moved_tag(pin)
        newer = lookups.find_newer_tag(pin)
        if isinstance(newer, ArtifactError):
            severity = Severity.ERROR if self._wants_newest_release else Severity.WARNING
            problem = ArtifactError(
                newer.reason, f"cannot look for a newer release: {newer.message}", newer.hint
            )
            yield _FailedLookup(replace(_report_error(pin, problem), severity=severity))
        elif newer and self._wants_newest_release and not pin.has_tag_elsewhere:
            newer = lookups.qualify_tag(pin, newer)
            version = lookups.find_version(pin.following(newer))
            if isinstance(version, ArtifactError):
                yield _FailedLookup(_report_error(pin, version))
            else:
                yield from self._move(Update(project, pin, current, version, newer), config)
            return
        elif newer:
            yield NewerRelease(project, pin, newer)
        yield from self._move(Update(project, pin, current, version), config)

    def _move(self, update: Update, config: RenderConfig) -> Iterator[_Finding]:
        """Yield an update if it changes anything, or the reason why it cannot be written."""
        pin = update.pin
        stays = not update.tag and (
            update.latest == update.current or self._can_keep(update.project, config, pin, update.latest)
        )
        if pin.is_container:
            is_usable = yield from self._inspect_image(update, config, stays=stays)
            stays |= not is_usable
        if stays:
            return
        if pin.occurrences or (pin.is_in_lock and not update.tag):
            yield update
            return
        message = "cannot find this pin's text in any file; it may be assembled from variables"
        hint = f"set the pin to `{update.latest}` by hand"
        yield pin.document.diagnostic(
            Reason.PIN_NOT_UPGRADABLE, pin.field, message, hint=hint, sensitive=True
        )

    def _inspect_image(
        self, update: Update, config: RenderConfig, *, stays: bool
    ) -> Generator[_Finding, None, bool]:
        """Yield what is wrong with the image that a pin stays at or moves to. Return whether it can run."""
        pin, image = update.pin, update.pin.image_at(update.latest)
        engine = CreditedRuntimes(update.project, config).find_engine(pin, image)
        if stays and not engine:
            return True
        labels = self._lookups[update.project.directory].find_labels(image)
        if isinstance(labels, ArtifactError):
            is_unknown = stays and labels.reason is Reason.ARTIFACT_FETCH_FAILED
            if is_unknown:
                yield report_unchecked(pin, labels.message, Severity.WARNING, labels.hint)
            else:
                yield _report_failed_lookup(pin, update.current, labels)
            return False
        problem = check_labels(pin, engine, labels) if engine else None
        if problem is None:
            return True
        yield _FailedLookup(problem) if problem.is_error and update.current else problem
        return not problem.is_error

    def _can_keep(self, project: OpenedProject, config: RenderConfig, pin: Pin, commit: str) -> bool:
        """Return whether a Git pin can stay, because its skills are the same in another commit.

        Otherwise a skill in the project's own repository would always look outdated, because committing an
        upgrade moves the branch that the skill follows.
        """
        if not isinstance(pin.tracks, GitSource) or pin.version.lower() in ("", commit):
            return False
        # kagent clones the commit, so the pin must leave one that a squash merge has discarded.
        is_merged = partial(OwnRepository(project.repository).branch_contains, pin.tracks.commit)
        if config.run_by_controller and is_merged(commit) and is_merged(pin.version.lower()) is False:
            return False
        names = get_field(pin.document.value, *pin.field[:-3], "skills")
        sources = [
            ArtifactSource(GitSource(pin.tracks.url, version.lower()), pin.directory)
            for version in (pin.version, commit)
        ]
        is_plugin = isinstance(names, list)
        delivery = SkillDelivery.CONTROLLER if config.run_by_controller else SkillDelivery.COPY
        request = SkillRequest(tuple(map(str, names)) if is_plugin else (), is_plugin, delivery)
        packages = fetch_packages(
            project, config, self._options, {source: [request] for source in sources}, self._progress
        )
        versions = []
        for package in packages.values():
            files = package.copy if isinstance(package, LockedContent) else package
            if not isinstance(files, Package) or not files.files:
                return False
            # kagent also starts a plugin's MCP servers, which can run any of its files.
            is_whole = not is_plugin or (config.run_by_controller and MCP_FILE in files.files)
            versions.append((files if is_whole else select_plugin_files(files, request.names)).files)
        return versions[0] == versions[1]


def rebuild_objects(
    project: OpenedProject, config: RenderConfig, texts: Mapping[str, str]
) -> Sequence[Document]:
    """Return the objects that a project would have if some files had other contents. Nothing is written."""
    contents = {
        Path(normpath(project.directory / path)): text.encode(errors="surrogateescape")
        for path, text in texts.items()
    }
    edited = replace(
        project,
        reader=EditedFiles(project.reader, project.directory, contents),
        repository_files=EditedFiles(
            project.repository_files, project.repository or Path(project.directory.anchor), contents
        ),
    )
    return discover_sources(edited.reader, config, checkout=edited.checkout).documents


def _read_unpinned_config(project: OpenedProject, pins: Iterable[Pin]) -> RenderConfig | None:
    """Read a RenderConfig whose only error is that some of its images have no digest yet."""
    edit = next(
        _build_edits(Update(project, pin, "", f"sha256:{'0' * 64}") for pin in pins if pin.tracks), None
    )
    return read_config(MemoryFiles({CONFIG_FILE: edit.after or b""}))[0] if edit else None


def _was_tag_moved(project: OpenedProject, pin: Pin, pinned: str) -> bool:
    """Return whether a release tag was moved, given that it does not point to the `pinned` version.

    It was not if the user has written that tag since the last commit. Only the project can show this,
    because the publisher controls all tags.
    """
    release = parse_release(pin.tag)
    if release is None or not release.is_exact or not pinned.removeprefix("sha256:").strip("0"):
        return False
    head = open_commit(project.repository, "HEAD") if project.repository else None
    if head is None:
        return True
    tag = re.compile(rf"(?<![\w.-]){re.escape(pin.tag)}(?![\w.-])")
    for place in pin.occurrences:
        with suppress(ReadError):
            committed = head.read(project.checkout.to_repository(place.path)).decode(errors="replace")
            if pinned in committed and len(tag.findall(place.text)) > len(tag.findall(committed)):
                return False
    return True


def _report_error(pin: Pin, error: ArtifactError) -> Diagnostic:
    return pin.document.diagnostic(error.reason, pin.field, error.message, hint=error.hint, sensitive=True)


def _report_failed_lookup(pin: Pin, current: str, error: ArtifactError) -> _Finding:
    """Report a pin that cannot move. One without a version blocks all edits, as it would not compile."""
    return _FailedLookup(_report_error(pin, error)) if current else _report_error(pin, error)


def _report_moved_tag(pin: Pin) -> Diagnostic:
    return pin.document.diagnostic(
        Reason.RELEASE_TAG_MOVED,
        pin.field,
        f"the release tag `{pin.tag}` no longer points to the pinned version",
        hint="a release should never change; read the review, or ask the publisher why it did",
        severity=Severity.WARNING,
        sensitive=True,
    )


def _report_untracked(pin: Pin) -> Diagnostic:
    if pin.is_image:
        message = "the image was skipped because it has no tag to check for updates"
        hint = "add the tag, as in `runtime:1.2@sha256:…`"
    else:
        message = "the commit was skipped because it has no branch or tag to check for updates"
        hint = "name a branch or tag in a comment after the commit, such as `# main`"
        if any(occurrence.path.endswith(".json") for occurrence in pin.occurrences):
            hint = "JSON has no comments, so write the branch or tag in place of the commit"
    return pin.document.diagnostic(
        Reason.PIN_NOT_UPGRADABLE, pin.field, message, hint=hint, severity=Severity.WARNING, sensitive=True
    )
