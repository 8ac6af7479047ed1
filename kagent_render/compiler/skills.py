"""Select a template's skills from their artifacts and pin them by content digest."""

from __future__ import annotations

import unicodedata
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Final, NamedTuple

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.values import value_class
from kagent_render.compiler.bundle import ResolvedSkill
from kagent_render.compiler.env import Provenance
from kagent_render.manifests.hub import AgentTemplate, ArtifactSource
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import LockedContent, Package, PinnedSelection
from kagent_render.manifests.source_identity import SourceIdentity, format_source, source_identity

if TYPE_CHECKING:
    from kagent_render.manifests.packages.skill import ContentProblem

Packages = Mapping[ArtifactSource, Package | LockedContent | ArtifactError]

_SEVERITY_ORDER: Final = (Severity.ERROR, Severity.WARNING, Severity.INFO)


class PinnedArtifact(NamedTuple):
    """An artifact's source, in the format of the lock, and the digests of what a template selects from it."""

    identity: SourceIdentity
    selection: PinnedSelection


@value_class
class PinnedContent:
    """A template's skills in declaration order, and the artifacts that contain them."""

    skills: tuple[ResolvedSkill, ...]
    artifacts: tuple[PinnedArtifact, ...]


def artifact_fields(template: AgentTemplate) -> Iterator[tuple[FieldPath, ArtifactSource]]:
    """Yield the field path and source of each skill and plugin (collection of skills) in an AgentTemplate."""
    for index, skill in enumerate(template.skills):
        yield ("spec", "skills", index, "source"), skill.source
    for index, plugin in enumerate(template.plugins):
        yield ("spec", "plugins", index, "source"), plugin.source


def pin_artifacts(template: AgentTemplate, packages: Packages) -> tuple[PinnedContent, list[Diagnostic]]:
    """Validate a template's selected skills and compute their digests."""
    pinner = _ArtifactPinner(template, packages)
    pinner.diagnostics += check_skill_names(template)
    for index, skill in enumerate(template.skills):
        pinner.add_skill(index, skill.name, skill.source)
    for index, plugin in enumerate(template.plugins):
        pinner.add_plugin(index, plugin.source, plugin.skills)
    return PinnedContent(tuple(pinner.skills), tuple(pinner.artifacts)), pinner.diagnostics


def check_skill_names(template: AgentTemplate) -> Iterator[Diagnostic]:
    """Report skill names that a template selects more than once."""
    selected: list[tuple[str, FieldPath]] = [
        *((skill.name, ("spec", "skills", index, "name")) for index, skill in enumerate(template.skills)),
        *(
            (name, ("spec", "plugins", index, "skills", position))
            for index, plugin in enumerate(template.plugins)
            for position, name in enumerate(plugin.skills)
        ),
    ]
    known: set[str] = set()
    for name, field in selected:
        directory = unicodedata.normalize("NFKC", name)
        if directory in known:
            yield template.document.diagnostic(
                Reason.DUPLICATE_SKILL_NAME,
                field,
                f"the template selects two skills named `{name}`",
                hint="select the skill from only one artifact",
            )
        known.add(directory)


class _ArtifactPinner:
    """Collects the pinned skills, artifacts and diagnostics of one template."""

    def __init__(self, template: AgentTemplate, packages: Packages) -> None:
        self.skills: list[ResolvedSkill] = []
        self.artifacts: list[PinnedArtifact] = []
        self.diagnostics: list[Diagnostic] = []
        self._document = template.document
        self._packages = packages

    def add_skill(self, index: int, name: str, source: ArtifactSource) -> None:
        field: FieldPath = ("spec", "skills", index)
        outcome = self._lookup(source, (*field, "source"), (name,), plugin=False)
        if isinstance(outcome, Package):
            from kagent_render.manifests.packages.skill import read_skill

            outcome, findings = read_skill(outcome, name)
            self._report_findings(source, findings, field, ())
        if outcome is not None:
            self._select(name, source, outcome.skills[name], (*field, "name"))
            self.artifacts.append(PinnedArtifact(source_identity(source), outcome))

    def add_plugin(self, index: int, source: ArtifactSource, selected: tuple[str, ...]) -> None:
        """Record a digest for each skill that the template selects from a plugin (a collection of skills)."""
        field: FieldPath = ("spec", "plugins", index)
        outcome = self._lookup(source, (*field, "source"), selected, plugin=True)
        if isinstance(outcome, Package):
            from kagent_render.manifests.packages.plugin import read_plugin

            outcome, findings = read_plugin(outcome, selected)
            self._report_findings(source, findings, (*field, "source"), (*field, "skills"))
        if outcome is None:
            return
        for position, name in enumerate(selected):
            path = "/".join(filter(None, (source.path, "skills", name)))
            skill_source = ArtifactSource(source.origin, path)
            self._select(name, skill_source, outcome.skills[name], (*field, "skills", position))
        self.artifacts.append(PinnedArtifact(source_identity(source), outcome))

    def _lookup(
        self, source: ArtifactSource, field: FieldPath, names: tuple[str, ...], *, plugin: bool
    ) -> Package | PinnedSelection | None:
        """Return an artifact's downloaded files or, when offline, its digests from an existing lock.

        If neither is available, report an error and return None.
        """
        outcome = self._packages[source]
        if isinstance(outcome, Package):
            return outcome
        locked = outcome.find_selection(names, plugin=plugin) if isinstance(outcome, LockedContent) else None
        if locked is None:
            failure = _unavailable_error(source, outcome, names, plugin=plugin)
            self.diagnostics.append(
                self._document.diagnostic(failure.reason, field, failure.message, hint=failure.hint)
            )
            return None
        self.diagnostics.append(
            self._document.diagnostic(
                Reason.ARTIFACT_NOT_READ,
                field,
                "the artifact is not available offline; using the digests from the lock",
                hint="run `kagent-render verify` with network access to check the digests",
                severity=Severity.INFO,
            )
        )
        return locked

    def _report_findings(
        self,
        source: ArtifactSource,
        findings: Iterable[ContentProblem],
        field: FieldPath,
        selection: FieldPath,
    ) -> None:
        """Report the problems found in an artifact's files.

        Problems with the same reason code and manifest field are merged into one diagnostic, which gets the
        highest of their severities.
        """
        groups: dict[tuple[Reason, FieldPath], list[ContentProblem]] = {}
        for finding in findings:
            path = field if finding.skill_index is None else (*selection, finding.skill_index)
            groups.setdefault((finding.reason, path), []).append(finding)
        for (reason, path), group in groups.items():
            worst = min(group, key=lambda finding: _SEVERITY_ORDER.index(finding.severity))
            message = "; ".join(finding.message for finding in group)
            hint = worst.hint or next((finding.hint for finding in group if finding.hint), None)
            if not worst.is_error:
                message = f"{format_source(source)}: {message}"
            self.diagnostics.append(
                self._document.diagnostic(reason, path, message, hint=hint, severity=worst.severity)
            )

    def _select(self, name: str, source: ArtifactSource, digest: str, field: FieldPath) -> None:
        self.skills.append(ResolvedSkill(name, source, digest, Provenance(self._document, field)))


def _unavailable_error(
    source: ArtifactSource, outcome: LockedContent | ArtifactError, names: tuple[str, ...], *, plugin: bool
) -> ArtifactError:
    """Return the error to report for an artifact that could not be fetched.

    If two locks record different digests for the artifact, that mismatch is reported instead.
    """
    if not isinstance(outcome, LockedContent):
        return outcome
    contradiction = outcome.find_conflict(names, plugin=plugin)
    if contradiction is None:
        return outcome.error
    expected, found = contradiction
    return ArtifactError(
        Reason.ARTIFACT_DIGEST_MISMATCH,
        f"locks disagree about the digest of {format_source(source)}, which is not available offline: one has"
        f" `{expected}`, another has `{found}`",
        hint="a lock or the source may have been tampered with; restore the locks from Git, or run"
        " `kagent-render verify` with network access",
    )
