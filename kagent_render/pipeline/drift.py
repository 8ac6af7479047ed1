"""Explain why the existing output differs from what `render` would write.

`OutputDiff` finds the files that differ. `DriftReport` (for pairs) and `AgentDriftReport` (for
PlatformAgents) turn them into diagnostics that point at the input that changed.

The lock parsers are imported only when a lock differs, which keeps a passing `check` fast.
"""

from __future__ import annotations

import dataclasses
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Final

from kagent_render.api.hub import AgentTemplate, ArtifactSource, Inventory, ManifestObject
from kagent_render.api.source_identity import source_identity
from kagent_render.compile.skills import artifact_fields
from kagent_render.diagnostics.model import Diagnostic, FieldPath, PairRef, PlatformAgentRef, SourcePosition
from kagent_render.diagnostics.reasons import Condition, Reason
from kagent_render.diagnostics.wording import find_first_differing_line
from kagent_render.formats.document import Document
from kagent_render.fs import OutputReader
from kagent_render.output.layout import ATTRIBUTES, FileRole, Owner, classify_path, lock_path, manifest_path
from kagent_render.output.plan import OutputPlan, attributes_text
from kagent_render.output.sync import Comparison, compare_output, report_unmanaged
from kagent_render.pipeline.plan import LockedPair, PlannedOutput
from kagent_render.source.config import RenderConfig
from kagent_render.target.registry import get_substrate_target

if TYPE_CHECKING:
    from kagent_render.agentplugin.component import LockedPlatformAgent
    from kagent_render.lock.model import Lock, LockedArtifact
    from kagent_render.lock.staleness import StaleCause


RENDER_HINT: Final = "run `kagent-render render` and commit the result"

_CONFLICT_MARKER: Final = re.compile(rb"^(?:<{7}|={7}|>{7})", re.MULTILINE)
_MAX_FILE_BYTES: Final = 64 * 1024 * 1024

_MAX_LISTED_PAIRS = 3


_UPDATE_IMAGES_HINT: Final = "run `kagent-render render --update-images` and commit the result"
"""The hint for an image that changed in its registry. A plain `render` would keep the locked digest."""

_IMAGE_FIELD: Final = ("spec", "image")


class OutputDiff:
    """How an output directory differs from what `render` would write. Paths are relative to the directory."""

    def __init__(self, plan: OutputPlan, output: OutputReader, directory: str) -> None:
        self.comparison = compare_output(plan, output)
        self.missing = frozenset(self.comparison.missing)
        self.changed = frozenset(self.comparison.changed)
        self.paths_by_owner: defaultdict[Owner | None, list[str]] = defaultdict(list)
        self._plan = plan
        self._output = output
        self._directory = directory
        for path in sorted(self.missing | self.changed):
            parsed = classify_path(path)
            self.paths_by_owner[parsed.owner if parsed is not None else None].append(path)

    def root_path(self, path: str) -> str:
        """Prefix `path` with the output directory, to make it relative to the project."""
        return f"{self._directory}/{path}"

    def read(self, path: str) -> bytes:
        """Read an existing output file."""
        return self._output.read(path, _MAX_FILE_BYTES)

    def has_content(self, path: str, content: bytes) -> bool:
        """Return True if an existing output file contains exactly `content`."""
        return self._output.read(path, len(content) + 1) == content

    def diagnostic(
        self, path: str, reason: Reason, message: str, owner: Owner | None = None, line: int = 1
    ) -> Diagnostic:
        """Build a diagnostic about an output file, with a hint to render again."""
        source = SourcePosition(self.root_path(path), line, 1)
        pair = owner if isinstance(owner, PairRef) else None
        # PlatformAgent output includes literal values from plugins, which may be credentials.
        sensitive = isinstance(owner, PlatformAgentRef)
        hint = RENDER_HINT
        if not self._plan.locks and not self._plan.kept and _role(path) is FileRole.LOCK:
            hint = "to remove every agent, run `kagent-render render --allow-empty` and commit the result"
        return Diagnostic(reason, message, hint=hint, source=source, pair=pair, sensitive=sensitive)

    def report_drift(self, path: str, owner: Owner | None = None) -> Diagnostic:
        """Report a file as missing, conflicted or edited, pointing at the first line that differs."""
        if path in self.missing:
            return self.diagnostic(path, Reason.OUTPUT_DRIFT, f"`{self.root_path(path)}` is missing", owner)
        expected = self._plan.files[path]
        content = self._output.read(path, len(expected) + 1)
        line = find_first_differing_line(expected, content)
        if _CONFLICT_MARKER.search(content):
            message = f"`{self.root_path(path)}` contains merge conflict markers"
            return self.diagnostic(path, Reason.LOCK_CONFLICT, message, owner, line)
        message = f"`{self.root_path(path)}` was edited by hand, starting at line {line}"
        return self.diagnostic(path, Reason.OUTPUT_DRIFT, message, owner, line)


class DriftReport:
    """Diagnostics for the missing, stale and edited files of pairs.

    Attributes:
        by_pair: The diagnostics of each planned pair.
        general: The diagnostics about all other files, such as those of deleted pairs.
        newer: The pairs whose lock was written by a newer release.
    """

    def __init__(
        self,
        planned: PlannedOutput,
        files: OutputDiff,
        inventory: Inventory,
        config: RenderConfig,
        records: Mapping[str, Document],
    ) -> None:
        self.comparison = files.comparison
        self._files = files
        self._inventory = inventory
        self._config = config
        self._records = records
        self.newer: set[PairRef] = set()
        self._causes: dict[object, tuple[str, list[PairRef]]] = {}
        self._failed = any(isinstance(owner, PairRef) for owner in planned.plan.kept)
        # Do not report drift for pairs that the target cannot accept. Rendering would not fix them.
        incompatible = {
            diagnostic.pair
            for diagnostic in planned.diagnostics
            if diagnostic.reason.condition is Condition.COMPATIBLE
        }
        self.by_pair: dict[PairRef, list[Diagnostic]] = {
            pair: [] if pair in incompatible else list(self._check_pair(pair, locked))
            for pair, locked in planned.pairs.items()
        }
        self.general = [
            *self._check_orphans(),
            *self._check_shared_files(),
            *report_unmanaged(self.comparison, config.output),
        ]

    @property
    def findings(self) -> list[Diagnostic]:
        """All drift diagnostics.

        If one edit made several locks stale, their diagnostics get the same message, so that the report can
        print it once.
        """
        per_pair = [diagnostic for group in self.by_pair.values() for diagnostic in group]
        return [*map(self._group_by_cause, per_pair), *self.general]

    def _group_by_cause(self, diagnostic: Diagnostic) -> Diagnostic:
        cause, pairs = self._causes.get((diagnostic.reason, diagnostic.object, diagnostic.field), ("", []))
        if len(pairs) < 2:
            return diagnostic
        listed = ", ".join(f"`{pair}`" for pair in pairs[:_MAX_LISTED_PAIRS])
        more = f" and {len(pairs) - _MAX_LISTED_PAIRS} more" if len(pairs) > _MAX_LISTED_PAIRS else ""
        message = f"{len(pairs)} locks are stale: {cause} (affects {listed}{more})"
        return dataclasses.replace(diagnostic, message=message, pair=None)

    def _check_pair(self, pair: PairRef, locked: LockedPair) -> Iterator[Diagnostic]:
        path = lock_path(pair)
        if path in self._files.missing:
            yield self._files.diagnostic(path, Reason.LOCK_MISSING, f"`{pair}` has no lock", pair)
        elif path in self._files.changed:
            yield from self._explain_stale_lock(path, pair, locked)
        elif pair in self._files.paths_by_owner:
            yield from self._check_manifests(pair, locked)

    def _explain_stale_lock(self, path: str, pair: PairRef, locked: LockedPair) -> Iterator[Diagnostic]:
        """Yield diagnostics that explain why a pair's lock is not what `render` would write."""
        from kagent_render.lock.io import LockProblem, LockProblemKind, dump_lock, read_lock
        from kagent_render.lock.model import LockSchema
        from kagent_render.lock.staleness import find_causes

        existing = read_lock(self._files.read(path), self._files.root_path(path))
        lock = existing.lock if isinstance(existing, LockProblem) else existing
        mismatches = list(self._check_artifact_digests(lock, locked)) if lock is not None else []
        yield from mismatches
        if isinstance(existing, LockProblem):
            if existing.kind is LockProblemKind.NEWER_SCHEMA:
                self.newer.add(pair)
            yield existing.diagnostic.with_pair(pair)
        elif dump_lock(dataclasses.replace(existing, schema=LockSchema())).encode() == locked.output.lock:
            # A newer, compatible release wrote the lock and only added fields.
            yield from self._check_manifests(pair, locked)
        elif not mismatches:
            for cause in find_causes(existing, locked.lock):
                yield self._report_cause(cause, path, pair)

    def _check_artifact_digests(self, lock: Lock, locked: LockedPair) -> Iterator[Diagnostic]:
        """Report artifacts whose digest differs from the lock's, although their source is unchanged."""
        from kagent_render.lock.staleness import changed_artifacts

        for change in changed_artifacts(lock, locked.lock):
            from kagent_render.pipeline.fetch import digest_mismatch_error  # slow to import and rarely needed

            field, source, template, origin = _find_artifact_use(change.artifact, locked)
            failure = digest_mismatch_error(source, change.expected, change.actual, origin, change.skill)
            diagnostic = template.document.diagnostic(
                failure.reason, field, failure.message, hint=failure.hint
            )
            yield diagnostic.with_pair(locked.outcome.pair)

    def _report_cause(self, cause: StaleCause, path: str, pair: PairRef) -> Diagnostic:
        document = self._find_document(cause, pair.namespace)
        message = f"the lock of `{pair}` is stale: {cause.message}"
        if document is None:
            return self._files.diagnostic(path, Reason.LOCK_STALE, message, pair)
        diagnostic = document.diagnostic(Reason.LOCK_STALE, cause.field, message, hint=RENDER_HINT)
        key = diagnostic.reason, diagnostic.object, diagnostic.field
        self._causes.setdefault(key, (cause.message, []))[1].append(pair)
        return diagnostic.with_pair(pair)

    def _find_document(self, cause: StaleCause, namespace: str) -> Document | None:
        inventory, key = self._inventory, (namespace, cause.name)
        match cause.kind:
            case "RenderConfig":
                return self._config.document
            case "CapabilityRecord":
                return self._records.get(cause.name)
            case "Harness":
                resource: ManifestObject | None = inventory.harnesses.get(key)
            case "Agent":
                resource = inventory.agents.get(key)
            case "EgressPolicy":
                resource = inventory.egress_policies.get(key)
            case "AgentTemplate":
                resource = inventory.templates.get(key)
            case "ModelConfig":
                resource = inventory.model_configs.get(key)
            case "ConfigMap":
                resource = inventory.config_maps.get(key)
            case "RemoteMCPServer" | "MCPServer":
                resource = inventory.mcp_servers.get((cause.kind, *key))
            case _:
                resource = inventory.secrets.get(key)
        return resource.document if resource is not None else None

    def _check_manifests(self, pair: PairRef, locked: LockedPair) -> Iterator[Diagnostic]:
        """Report a pair's missing or changed output files when its lock is up to date."""
        protection_changed = list(self._find_protection_changes(pair, locked))
        if protection_changed:
            message = f"the manifests of `{pair}` were rendered with a different `spec.retention.protect`"
            field = ("spec", "retention", "protect")
            yield self._config.document.diagnostic(
                Reason.LOCK_STALE, field, message, hint=RENDER_HINT
            ).with_pair(pair)
        for path in self._files.paths_by_owner[pair]:
            if path not in (*protection_changed, lock_path(pair)):
                yield self._files.report_drift(path, pair)

    def _find_protection_changes(self, pair: PairRef, locked: LockedPair) -> Iterator[str]:
        """Yield the paths of ActorTemplates that are outdated only because of `retention.protect`."""
        compiled = locked.outcome.compiled
        assert compiled is not None
        target = get_substrate_target(compiled.target)
        for manifest in compiled.manifests:
            path = manifest_path(pair, manifest.name)
            if path in self._files.changed:
                toggled = target.toggle_protection(manifest.built.value)
                content = dataclasses.replace(manifest.built, value=toggled).content if toggled else None
                if content is not None and self._files.has_content(path, content):
                    yield path

    def _check_orphans(self) -> Iterator[Diagnostic]:
        """Report the files of deleted pairs, and manifests that no revision uses."""
        owners = {path: parsed.pair for path in self.comparison.orphaned if (parsed := classify_path(path))}
        orphaned_locks = {
            pair: path for path, pair in owners.items() if pair and _role(path) is FileRole.LOCK
        }
        for pair, path in orphaned_locks.items():
            yield self._files.diagnostic(
                path, Reason.LOCK_STALE, f"the pair `{pair}` is no longer defined", pair
            )
        reported = {*orphaned_locks, *(pair for pair, diagnostics in self.by_pair.items() if diagnostics)}
        for path, owner in owners.items():
            if owner is not None and owner not in reported:
                message = f"`{self._files.root_path(path)}` does not belong to any revision of `{owner}`"
                yield self._files.diagnostic(path, Reason.OUTPUT_DRIFT, message, owner)
        for differing, paths in self._files.paths_by_owner.items():
            if (
                isinstance(differing, PairRef)
                and differing not in orphaned_locks
                and differing not in self.by_pair
            ):
                yield from (self._files.report_drift(path, differing) for path in paths)

    def _check_shared_files(self) -> Iterator[Diagnostic]:
        """Report drift in files that belong to no single pair, such as the top-level kustomization.

        Nothing is reported if a lock was added or deleted, because these files are then expected to differ.
        """
        if any(
            _role(path) is FileRole.LOCK for path in (*self.comparison.missing, *self.comparison.orphaned)
        ):
            return
        for path in self._files.paths_by_owner[None]:
            if path != ATTRIBUTES or path in self._files.missing or not self._attributes_match_any_target():
                yield self._files.report_drift(path)
            elif not self._target_change_reported():
                message = f"`{self._files.root_path(path)}` was rendered for a different `spec.target`"
                yield self._files.diagnostic(path, Reason.OUTPUT_DRIFT, message)

    def _attributes_match_any_target(self) -> bool:
        texts = (attributes_text(packaged=packaged) for packaged in (True, False))
        return any(self._files.has_content(ATTRIBUTES, text) for text in texts)

    def _target_change_reported(self) -> bool:
        """Return True if a pair has a stale lock or failed to compile.

        Either error already fails `check`, so the caller does not add another one about `.gitattributes`
        having been rendered for a different `spec.target`.
        """
        reasons = (diagnostic.reason for group in self.by_pair.values() for diagnostic in group)
        return self._failed or Reason.LOCK_STALE in reasons


def _role(path: str) -> FileRole | None:
    parsed = classify_path(path)
    return parsed.role if parsed is not None else None


def changed_paths(comparison: Comparison, output: str) -> list[str]:
    """Return the files that rendering would write or delete, relative to the root."""
    return [f"{output}/{path}" for path in comparison.stale]


def _find_artifact_use(
    artifact: LockedArtifact, locked: LockedPair
) -> tuple[FieldPath, ArtifactSource, AgentTemplate, str]:
    """Find the first reference to an artifact in a pair, so that an error can point at it.

    Return the field path, the artifact's source, the AgentTemplate, and where the artifact's files were
    read from, such as the cache.
    """
    compiled = locked.outcome.compiled
    assert compiled is not None
    for node in compiled.nodes:
        pins = compiled.resolved[node.template.key].artifacts
        origins = {pin.tree_digest: pin.location for pin in pins if pin.identity == artifact.source}
        for field, source in artifact_fields(node.template):
            if source_identity(source) == artifact.source:
                return field, source, node.template, origins.get(artifact.tree_digest, "")
    raise LookupError("no template of the pair references the locked artifact")


class AgentDriftReport:
    """Diagnostics for the missing, stale and edited files of PlatformAgents.

    Pass `tags_resolved` if this run looked up image tags instead of using the locked digests.

    Attributes:
        by_agent: The diagnostics of each planned PlatformAgent.
        orphans: The diagnostics about the files of deleted PlatformAgents.
        newer: The PlatformAgents whose lock was written by a newer release.
    """

    def __init__(
        self,
        agents: Mapping[PlatformAgentRef, LockedPlatformAgent],
        files: OutputDiff,
        inventory: Inventory,
        config: RenderConfig,
        *,
        tags_resolved: bool = False,
    ) -> None:
        self._image_hint = _UPDATE_IMAGES_HINT if tags_resolved else RENDER_HINT
        self._files = files
        self._inventory = inventory
        self._config = config
        self.newer: set[PlatformAgentRef] = set()
        self.by_agent = {ref: list(self._check(ref, locked)) for ref, locked in agents.items()}
        self.orphans = list(self._check_orphans())

    @property
    def findings(self) -> list[Diagnostic]:
        """The drift diagnostics of all current and deleted PlatformAgents."""
        return [*(diagnostic for group in self.by_agent.values() for diagnostic in group), *self.orphans]

    def blockers(self, ref: PlatformAgentRef) -> Iterator[Diagnostic]:
        """Yield an error if a newer release wrote a PlatformAgent's lock, to prevent overwriting it."""
        if ref in self.newer:
            yield from self.by_agent[ref]

    def _check(self, ref: PlatformAgentRef, locked: LockedPlatformAgent) -> Iterator[Diagnostic]:
        path, files = lock_path(ref), self._files
        if path in files.missing:
            yield files.diagnostic(path, Reason.LOCK_MISSING, f"the platform agent `{ref}` has no lock")
        elif path in files.changed:
            yield from self._explain_stale_lock(path, ref, locked)
        else:
            yield from (files.report_drift(other, ref) for other in files.paths_by_owner[ref])

    def _explain_stale_lock(
        self, path: str, ref: PlatformAgentRef, locked: LockedPlatformAgent
    ) -> Iterator[Diagnostic]:
        """Yield diagnostics that explain why a PlatformAgent's lock is not what `render` would write."""
        from kagent_render.agentplugin.lock import find_agent_causes, read_agent_lock
        from kagent_render.lock.io import LockProblem, LockProblemKind

        text = self._files.read(path)
        existing = read_agent_lock(text, self._files.root_path(path))
        if isinstance(existing, LockProblem):
            if existing.kind is LockProblemKind.NEWER_SCHEMA:
                self.newer.add(ref)
            yield existing.diagnostic
            return
        for cause in find_agent_causes(existing, locked.lock):
            yield self._report_cause(cause, path, ref, text)

    def _report_cause(self, cause: StaleCause, path: str, ref: PlatformAgentRef, text: bytes) -> Diagnostic:
        message = f"the lock of the platform agent `{ref}` is stale: {cause.message}"
        document = self._find_document(cause, ref.namespace)
        if document is None:
            return self._files.diagnostic(path, Reason.LOCK_STALE, message, line=_entry_line(text, cause))
        hint = self._image_hint if cause.field == _IMAGE_FIELD else RENDER_HINT
        # Hide the source line: a changed variable or config value may be a credential.
        return document.diagnostic(Reason.LOCK_STALE, cause.field, message, hint=hint, sensitive=True)

    def _find_document(self, cause: StaleCause, namespace: str) -> Document | None:
        key = (namespace, cause.name)
        match cause.kind:
            case "RenderConfig":
                return self._config.document
            case "AgentPlugin":
                plugin = self._inventory.agent_plugins.get(key)
                return plugin.document if plugin is not None else None
            case "PlatformAgent":
                agent = self._inventory.platform_agents.get(key)
                return agent.document if agent is not None else None
        return None

    def _check_orphans(self) -> Iterator[Diagnostic]:
        """Report the files of deleted PlatformAgents."""
        for path in self._files.comparison.orphaned:
            parsed = classify_path(path)
            if parsed is None or not isinstance(parsed.owner, PlatformAgentRef):
                continue
            if parsed.role is FileRole.LOCK:
                message = f"the platform agent `{parsed.owner}` is no longer defined"
                yield self._files.diagnostic(path, Reason.LOCK_STALE, message)
            elif lock_path(parsed.owner) not in self._files.comparison.orphaned:
                message = f"`{self._files.root_path(path)}` does not belong to any platform agent"
                yield self._files.diagnostic(path, Reason.OUTPUT_DRIFT, message)


def _entry_line(text: bytes, cause: StaleCause) -> int:
    """Return the number of the lock's line that lists the AgentPlugin `cause.name`, or else 1."""
    return text.count(b"\n", 0, text.find(f"\n  - name: {cause.name}\n".encode()) + 1) + 1
