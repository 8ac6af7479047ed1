"""Build the locks and manifests of compiled pairs, including the retained files of earlier revisions."""

from __future__ import annotations

import dataclasses
import hashlib
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Final

from kagent_render.api.syntax import is_dns_subdomain
from kagent_render.diagnostics.model import Diagnostic, PairRef, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.document import Document
from kagent_render.formats.json import CanonicalFormError
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.fs import OutputReader
from kagent_render.lock.inputs import CompiledPair
from kagent_render.lock.retention import LockHistory, select_retained
from kagent_render.output.configmap import MAX_CONFIG_MAP_BYTES, packaged_size
from kagent_render.output.layout import FileRole, Owner, classify_path, lock_path, manifest_path
from kagent_render.output.plan import AgentOutput, OutputPlan, PairOutput, pair_kustomization, plan_output
from kagent_render.pipeline.cache import (
    CachedPair,
    RenderCache,
    cache_key,
    decode_pair,
    encode_pair,
    root_cache_key,
)
from kagent_render.pipeline.history import History, effective_history
from kagent_render.pipeline.prepare import PairOutcome, Preparation
from kagent_render.source.config import RenderConfig
from kagent_render.target import ateapi_v1
from kagent_render.target.registry import detect_target, get_target, target_for_manifest
from kagent_render.values import value_class

if TYPE_CHECKING:
    from kagent_render.lock.model import Lock


_TOO_LARGE_HINT: Final = "shorten the prompts, or move some of the sub-agents to a separate pair"


@value_class
class LockedPair:
    """A compiled pair with its revision digest and rendered files."""

    outcome: PairOutcome
    revision: str
    output: PairOutput
    build_lock: Callable[[], Lock]

    @property
    def lock(self) -> Lock:
        """The pair's lock as a `Lock` object, which is rebuilt on each access."""
        return self.build_lock()


@value_class
class PlannedOutput:
    """The files that `render` would write for a project, and the errors found while building them."""

    pairs: Mapping[PairRef, LockedPair]
    plan: OutputPlan
    diagnostics: tuple[Diagnostic, ...]


def plan_pairs(
    preparation: Preparation,
    config: RenderConfig,
    history: History,
    in_use: Mapping[str, frozenset[str]],
    kept: Iterable[Owner],
    cache: RenderCache,
    orphans_in_use: Mapping[PairRef, Sequence[str]],
    agents: Iterable[AgentOutput] = (),
) -> PlannedOutput:
    """Plan the complete output directory of a root.

    Args:
        preparation: The compiled pairs.
        config: The configuration of the root.
        history: The source of earlier revisions.
        in_use: The ActorTemplate names that instances use, keyed by namespace.
        kept: The pairs and PlatformAgents whose existing files must not change.
        cache: The rendered files from earlier runs.
        orphans_in_use: The ActorTemplates of deleted pairs that instances still use.
        agents: The rendered files of the PlatformAgents.
    """
    planner = _PairPlanner(preparation, config, history, in_use, cache)
    locked = {pair.outcome.pair: pair for pair in planner.lock(preparation.pairs)}
    orphans = [planner.plan_orphan(pair, names) for pair, names in orphans_in_use.items()]
    outputs = [*(pair.output for pair in locked.values()), *orphans]
    plan = plan_output(
        outputs, kept, agents, packaged=uses_config_maps(config.target), locks_only=config.locks_only
    )
    return PlannedOutput(locked, plan, tuple(planner.diagnostics))


class _PairPlanner:
    """Builds the files of each pair and collects errors in `diagnostics`."""

    def __init__(
        self,
        preparation: Preparation,
        config: RenderConfig,
        history: History,
        in_use: Mapping[str, frozenset[str]],
        cache: RenderCache,
    ) -> None:
        self.diagnostics: list[Diagnostic] = []
        self._digests = preparation.digested.digests
        self._policy = preparation.policy
        self._config = config
        self._history = history
        self._in_use = in_use
        self._cache = cache
        self._root_key = root_cache_key(preparation.policy, config)

    def lock(self, outcomes: Iterable[PairOutcome]) -> Iterator[LockedPair]:
        """Yield the files of each compiled pair, from the cache if possible."""
        return (self._lock(outcome, outcome.compiled) for outcome in outcomes if outcome.compiled is not None)

    def _lock(self, outcome: PairOutcome, compiled: CompiledPair) -> LockedPair:
        pair, revisions = outcome.pair, self._config.retention.revisions
        in_use = self._in_use.get(pair.namespace, frozenset())
        retains = revisions > 1 or in_use
        history = effective_history(self._history, lock_path(pair), revisions, in_use) if retains else None
        files = self._render_files(compiled, history, in_use)
        retained = [name for earlier in files.retained for name in earlier.actor_templates]
        if in_use:
            retained += self._find_unlisted_in_use(pair, in_use, {*files.manifests, *retained})
        output = self._build_output(pair, files.lock, files.manifests, retained, files.kustomization)
        self.diagnostics += _check_config_map_size(output, compiled.nodes[0].template.document)
        return LockedPair(
            outcome, files.revision, output, lambda: self._build_lock(compiled, history, in_use)[0]
        )

    def _render_files(
        self, compiled: CompiledPair, history: LockHistory | None, in_use: frozenset[str]
    ) -> CachedPair:
        """Build a pair's files, unless they are cached with the same inputs and retained revisions.

        `history` is not part of the key, because committing a lock changes the history but not the files.
        """
        key = self._root_key + compiled.fingerprint
        if (cached := self._cache.get(key)) is not None:
            files = decode_pair(cached)
            if files.retained == select_retained(files, history, self._config.retention.revisions, in_use):
                return files
        lock, text = self._build_lock(compiled, history, in_use)
        manifests = {manifest.name: manifest.built.content for manifest in compiled.manifests}
        current = self._build_output(compiled.pair, text, manifests, ())
        kustomization = "" if lock.retained else pair_kustomization(current)
        files = CachedPair(lock.revision, text, manifests, lock.retained, kustomization)
        self._cache.put(key, encode_pair(files))
        return files

    def _build_lock(
        self, compiled: CompiledPair, history: LockHistory | None, in_use: frozenset[str]
    ) -> tuple[Lock, bytes]:
        # These modules are slow to import and are not needed when every pair is cached.
        from kagent_render.lock.io import seal_with_document, set_retained
        from kagent_render.lock.pin import pin_pair

        lock, document = seal_with_document(pin_pair(compiled, self._digests, self._policy))
        retained = select_retained(lock, history, self._config.retention.revisions, in_use)
        set_retained(document, retained)
        return dataclasses.replace(lock, retained=retained), dump_yaml(document).encode()

    def plan_orphan(self, pair: PairRef, names: Sequence[str]) -> PairOutput:
        """Return the output to keep for a deleted pair: only the ActorTemplates that instances use."""
        return self._build_output(pair, None, {}, names)

    def _build_output(
        self,
        pair: PairRef,
        lock: bytes | None,
        manifests: Mapping[str, bytes],
        names: Sequence[str],
        kustomization: str = "",
    ) -> PairOutput:
        packaged = uses_config_maps(self._config.target)
        if not names:
            return PairOutput(pair, lock, manifests, packaged=packaged, cached_kustomization=kustomization)
        retained = self._read_retained(pair, names)
        other_target = find_other_target_manifests(retained, self._config.target)
        return PairOutput(pair, lock, manifests, retained, packaged, other_target)

    def _read_retained(self, pair: PairRef, names: Iterable[str]) -> dict[str, bytes]:
        """Read the manifests of earlier revisions, and report any that are missing or edited."""
        contents = {name: self._history.manifest(manifest_path(pair, name)) for name in names}
        for name, content in contents.items():
            if content is None:
                self.diagnostics.append(_retained_manifest_error(self._config, pair, name, "is missing"))
            elif (intact := self._recover(pair, name, content)) is not None:
                contents[name] = intact
            else:
                self.diagnostics.append(
                    _retained_manifest_error(self._config, pair, name, "was edited by hand")
                )
        return {name: content for name, content in contents.items() if content is not None}

    def _recover(self, pair: PairRef, name: str, content: bytes) -> bytes | None:
        """Return the original bytes of a retained ActorTemplate, or None if they cannot be recovered.

        The hash in the ActorTemplate's `name` shows whether a copy is unedited. Three copies are tried in
        order: `content`, `content` with a YAML formatter's changes undone, and the file in the working tree.
        """
        if self._is_intact(pair, name, content):
            return content
        candidates = _undo_formatting(content), self._history.working_copy(manifest_path(pair, name))
        return next((it for it in candidates if it and self._is_intact(pair, name, it)), None)

    def _is_intact(self, pair: PairRef, name: str, content: bytes) -> bool:
        """Return True if a retained manifest belongs to the pair and has not been edited."""
        key = cache_key(["intact", self._root_key, str(pair), name, hashlib.sha256(content).hexdigest()])
        if self._cache.get(key) is not None:
            return True
        try:
            documents = read_yaml(content)
        except YAMLInvalidError:
            return False
        value = documents[0].value if len(documents) == 1 else None
        if not isinstance(value, dict):
            return False
        target = target_for_manifest(value)
        intact = target.is_intact(content, value, name, pair.namespace, pair.harness, pair.template)
        if intact:
            self._cache.put(key, b"intact")
        return intact

    def _find_unlisted_in_use(
        self, pair: PairRef, in_use: frozenset[str], listed: Collection[str]
    ) -> list[str]:
        """Return the pair's ActorTemplates that running instances need but its lock no longer lists.

        Only ActorTemplates whose rendered file still exists are returned.
        """
        return sorted(
            name
            for name in in_use.difference(listed)
            if is_dns_subdomain(name)
            and classify_path(manifest_path(pair, name)) is not None
            and self._history.manifest(manifest_path(pair, name)) is not None
        )


def _undo_formatting(content: bytes) -> bytes | None:
    heading = content.splitlines()[0] + b"\n" if content.startswith(b"#") else b""
    try:
        documents = read_yaml(content)
        return heading + dump_yaml(documents[0].value).encode() if len(documents) == 1 else None
    except (YAMLInvalidError, CanonicalFormError):
        return None


def _retained_manifest_error(config: RenderConfig, pair: PairRef, name: str, problem: str) -> Diagnostic:
    path = f"{config.output}/{manifest_path(pair, name)}"
    return Diagnostic(
        Reason.OUTPUT_DRIFT,
        f"the manifest of the retained ActorTemplate `{name}` {problem}",
        hint=f"restore `{path}` from Git; instances of the earlier revision need it",
        source=SourcePosition(path, 1, 1),
        pair=pair,
    )


def find_preserved_owners(preparation: Preparation, output: OutputReader) -> set[Owner]:
    """Return the pairs and PlatformAgents whose existing output must stay unchanged because of errors.

    Normally these are the ones that failed to compile. An error that belongs to no pair, such as invalid
    YAML, can also make an agent look deleted. After such an error, the output of agents whose source
    manifests were not found is preserved too.
    """
    outcomes: dict[Owner, bool] = {outcome.pair: outcome.is_prepared for outcome in preparation.pairs}
    outcomes.update({agent.ref: agent.compiled is not None for agent in preparation.agents.outcomes})
    prepared = {owner for owner, is_prepared in outcomes.items() if is_prepared}
    failed = outcomes.keys() - prepared
    incomplete = any(
        diagnostic.is_error and diagnostic.pair is None for diagnostic in preparation.diagnostics
    )
    if not failed and not incomplete:
        return set()
    written = set(find_rendered_owners(output))
    return written - prepared if incomplete else written & failed


def find_rendered_owners(output: OutputReader) -> Iterator[Owner]:
    """Yield the pair or PlatformAgent that each lock and kustomization in `output` belongs to."""
    for entry in output.entries():
        parsed = classify_path(entry.path)
        if parsed is not None and parsed.owner is not None and parsed.role is not FileRole.MANIFEST:
            yield parsed.owner


def find_orphans_in_use(
    output: OutputReader, declared: Collection[Owner], in_use: Mapping[str, Collection[str]]
) -> dict[PairRef, list[str]]:
    """Return the names of the ActorTemplates that are still in use, for each deleted pair."""
    orphans: defaultdict[PairRef, list[str]] = defaultdict(list)
    for path in sorted(entry.path for entry in output.entries()) if in_use else ():
        parsed, name = classify_path(path), path.rpartition("/")[2].removesuffix(".yaml")
        if (
            parsed is None
            or parsed.pair is None
            or parsed.role is not FileRole.MANIFEST
            or parsed.pair in declared
        ):
            continue
        if name in in_use.get(parsed.pair.namespace, ()):
            orphans[parsed.pair].append(name)
    return orphans


def uses_config_maps(target: str | None) -> bool:
    """Return True if the target's manifests are not Kubernetes objects and must be wrapped in ConfigMaps."""
    return target == ateapi_v1.TARGET


def _check_config_map_size(output: PairOutput, root_template: Document) -> Iterator[Diagnostic]:
    """Report a pair that is too large for the ConfigMap that delivers its files to the cluster.

    Only the lock and current ActorTemplates count. Those of earlier revisions are left out of the
    ConfigMap if they do not fit.
    """
    size = packaged_size(output.lock, output.manifests)
    if output.packaged and size > MAX_CONFIG_MAP_BYTES:
        yield root_template.diagnostic(
            Reason.REVISION_TOO_LARGE,
            ("metadata", "name"),
            f"the lock and manifests take {size:,} bytes; the ConfigMap limit is {MAX_CONFIG_MAP_BYTES:,}",
            hint=_TOO_LARGE_HINT,
        ).with_pair(output.pair)


def find_other_target_manifests(retained: Mapping[str, bytes], target: str | None) -> frozenset[str]:
    """Return the names of the retained manifests that were rendered for a different target."""
    current = get_target(target or "").TARGET
    return frozenset(name for name, content in retained.items() if detect_target(content) != current)
