"""From compiled pairs to the files that should exist, retained revisions included.

What stays in the output folder although nothing that was prepared gives it.

Which manifests a ConfigMap has to carry, and whether those of a pair fit into one.
"""

from __future__ import annotations

import dataclasses
import hashlib
from collections import defaultdict
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Final

from kagent_render.api.syntax import is_dns_subdomain
from kagent_render.diagnostics.model import Diagnostic, SourcePosition
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.output.configmap import MAX_CONFIG_MAP_BYTES, packaged_size
from kagent_render.output.layout import FileRole, classify_path, lock_path, manifest_path
from kagent_render.output.plan import OutputPlan, PairOutput, plan_output
from kagent_render.pipeline.cache import (
    CachedPair,
    RenderCache,
    cache_key,
    decode_pair,
    encode_pair,
    pair_cache_key,
    root_cache_key,
)
from kagent_render.pipeline.history import History, effective_history
from kagent_render.target.registry import detect_target, get_target

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

    from kagent_render.diagnostics.model import PairRef
    from kagent_render.formats.document import Document
    from kagent_render.fs import OutputReader
    from kagent_render.lock.inputs import CompiledPair
    from kagent_render.lock.model import Lock
    from kagent_render.lock.retention import LockHistory
    from kagent_render.output.layout import Owner
    from kagent_render.output.plan import AgentOutput
    from kagent_render.pipeline.prepare import PairOutcome, Preparation
    from kagent_render.source.config import RenderConfig


_TOO_LARGE_HINT: Final = "shorten the prompts, or let a pair of its own run a part of the tree"


@dataclass(frozen=True, slots=True)
class LockedPair:
    """A pair with its revision and the files that it consists of; `make` gives the lock as values."""

    outcome: PairOutcome
    revision: str
    output: PairOutput
    build_lock: Callable[[], Lock]

    @property
    def lock(self) -> Lock:
        """The lock as values, made only where somebody has to look into it."""
        return self.build_lock()


@dataclass(frozen=True, slots=True)
class PlannedOutput:
    """Every prepared pair's files, and the plan that holds them all."""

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
    program: str,
    orphans_in_use: Mapping[PairRef, Sequence[str]],
    agents: Iterable[AgentOutput] = (),
) -> PlannedOutput:
    """Lock every prepared pair; `kept` are failed pairs and agents whose files stay as they are.

    `in_use` names, by namespace, the ActorTemplates that instances still need, `outliving` by pair those of
    pairs that are gone. `agents` have their files already. `memo` knows what earlier runs of this very
    `program` wrote.
    """
    planner = _PairPlanner(preparation, config, history, in_use, cache, program)
    locked = {pair.outcome.pair: pair for pair in planner.lock(preparation.pairs)}
    orphans = [planner.plan_orphan(pair, names) for pair, names in orphans_in_use.items()]
    outputs = [*(pair.output for pair in locked.values()), *orphans]
    plan = plan_output(outputs, kept, agents, packaged=uses_config_maps(config.target))
    return PlannedOutput(locked, plan, tuple(planner.diagnostics))


@dataclass(frozen=True, slots=True)
class _PendingPair:
    """A pair that has its key, but not its files yet; `make` gives its lock and the lock's text."""

    outcome: PairOutcome
    compiled: CompiledPair
    key: str
    build_lock: Callable[[], tuple[Lock, bytes]]


class _PairPlanner:
    """Locks the pairs of one root; `faults` collects what is lost or too large."""

    def __init__(
        self,
        preparation: Preparation,
        config: RenderConfig,
        history: History,
        in_use: Mapping[str, frozenset[str]],
        cache: RenderCache,
        program: str,
    ) -> None:
        self.diagnostics: list[Diagnostic] = []
        self._digests = preparation.digested.digests
        self._policy = preparation.policy
        self._config = config
        self._history = history
        self._in_use = in_use
        self._cache = cache
        self._root_key = root_cache_key(program, preparation.policy, config)

    def lock(self, outcomes: Iterable[PairOutcome]) -> Iterator[LockedPair]:
        """The files of the pairs that compiled: those of an earlier run for the same inputs, or made now."""
        pending = [
            self._prepare(outcome, outcome.compiled) for outcome in outcomes if outcome.compiled is not None
        ]
        cached = self._cache.get_many(pair.key for pair in pending)
        for pair in pending:
            yield self._lock(pair, cached.get(pair.key))

    def _prepare(self, outcome: PairOutcome, compiled: CompiledPair) -> _PendingPair:
        needed = self._in_use.get(outcome.pair.namespace, frozenset())
        revisions = self._config.retention.revisions
        retains = revisions > 1 or needed
        path = lock_path(outcome.pair)
        history = effective_history(self._history, path, revisions, needed) if retains else None
        key = pair_cache_key(self._root_key, compiled, self._digests.by_ref, history, needed)
        return _PendingPair(outcome, compiled, key, partial(self._build_lock, compiled, history, needed))

    def _lock(self, pending: _PendingPair, cached: bytes | None) -> LockedPair:
        files = decode_pair(cached) if cached is not None else self._render_files(pending)
        pair = pending.outcome.pair
        needed = self._in_use.get(pair.namespace, frozenset())
        listed = {*files.manifests, *files.retained}
        retained = [*files.retained, *self._find_unlisted_in_use(pair, needed, listed)]
        output = self._build_output(pair, files.lock, files.manifests, retained)
        self.diagnostics += _check_config_map_size(output, pending.compiled.nodes[0].template.document)
        return LockedPair(pending.outcome, files.revision, output, lambda: pending.build_lock()[0])

    def _render_files(self, pending: _PendingPair) -> CachedPair:
        lock, text = pending.build_lock()
        boundaries = pending.compiled.boundaries
        manifests = {manifest.name: manifest.built.content for _, manifest in boundaries}
        names = tuple(name for earlier in lock.retained for name in earlier.actor_templates)
        written = CachedPair(lock.revision, text, manifests, names)
        self._cache.put(pending.key, encode_pair(written))
        return written

    def _build_lock(
        self, compiled: CompiledPair, history: LockHistory | None, needed: frozenset[str]
    ) -> tuple[Lock, bytes]:
        from kagent_render.lock.io import seal_with_document, set_retained
        from kagent_render.lock.pin import pin_pair
        from kagent_render.lock.retention import select_retained

        lock, document = seal_with_document(pin_pair(compiled, self._digests, self._policy))
        retained = select_retained(lock, history, self._config.retention.revisions, needed)
        set_retained(document, retained)
        return dataclasses.replace(lock, retained=retained), dump_yaml(document).encode()

    def plan_orphan(self, pair: PairRef, names: Iterable[str]) -> PairOutput:
        """The files of a pair that is gone: no lock, and only manifests that instances need."""
        return self._build_output(pair, None, {}, names)

    def _build_output(
        self, pair: PairRef, lock: bytes | None, manifests: Mapping[str, bytes], names: Iterable[str]
    ) -> PairOutput:
        retained, packaged = self._read_retained(pair, names), uses_config_maps(self._config.target)
        other_target = find_other_target_manifests(retained, self._config.target)
        return PairOutput(pair, lock, manifests, retained, packaged, other_target)

    def _read_retained(self, pair: PairRef, names: Iterable[str]) -> dict[str, bytes]:
        """The manifests of earlier revisions as they are; a fault for each that is gone or was edited."""
        contents = {name: self._history.manifest(manifest_path(pair, name)) for name in names}
        for name, content in contents.items():
            if content is None:
                self.diagnostics.append(_retained_manifest_error(self._config, pair, name, "is gone"))
            elif not self._is_intact(pair, name, content):
                self.diagnostics.append(
                    _retained_manifest_error(self._config, pair, name, "was edited by hand")
                )
        return {name: content for name, content in contents.items() if content is not None}

    def _is_intact(self, pair: PairRef, name: str, content: bytes) -> bool:
        """Whether a manifest was written for the pair under its name; looked at once for each content."""
        from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
        from kagent_render.target.registry import target_for_manifest

        key = cache_key(["intact", self._root_key, str(pair), name, hashlib.sha256(content).hexdigest()])
        if self._cache.get_many([key]):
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
        self, pair: PairRef, needed: frozenset[str], listed: Collection[str]
    ) -> list[str]:
        """ActorTemplates in use that stand in the pair's folder although no lock lists them (any more)."""
        return sorted(
            name
            for name in needed.difference(listed)
            if is_dns_subdomain(name)
            and classify_path(manifest_path(pair, name)) is not None
            and self._history.manifest(manifest_path(pair, name)) is not None
        )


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
    """Pairs and PlatformAgents whose output stays as it is: those that failed, and all others where in doubt.

    A document that is not valid may be what asks for one, so none is gone while there is such a document. A
    pair that was written is known by its kustomization, too: one that lost its lock loses nothing else by
    failing.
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
    """Whose files stand in the folder; a manifest alone may be one that a pair merely left behind."""
    for entry in output.entries():
        parsed = classify_path(entry.path)
        if parsed is not None and parsed.owner is not None and parsed.role is not FileRole.MANIFEST:
            yield parsed.owner


def find_orphans_in_use(
    output: OutputReader, declared: Collection[Owner], in_use: Mapping[str, Collection[str]]
) -> dict[PairRef, list[str]]:
    """The ActorTemplates in use of pairs that nothing asks for any more (DESIGN 4)."""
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
    """Whether the manifests of a target are no Kubernetes objects, so that no GitOps tool can apply them."""
    return not get_target(target or "").IS_RESOURCE


def _check_config_map_size(output: PairOutput, root_template: Document) -> Iterator[Diagnostic]:
    """The fault of a carried pair whose lock and current manifests no ConfigMap can hold, at its template.

    Retained manifests are none of it: those that do not fit are not carried.
    """
    size = packaged_size(output.lock, output.manifests)
    if output.packaged and size > MAX_CONFIG_MAP_BYTES:
        yield root_template.diagnostic(
            Reason.REVISION_TOO_LARGE,
            ("metadata", "name"),
            f"lock and manifests of the revision take {size:,} bytes, and a ConfigMap holds {MAX_CONFIG_MAP_BYTES:,}",
            hint=_TOO_LARGE_HINT,
        ).with_pair(output.pair)


def find_other_target_manifests(retained: Mapping[str, bytes], target: str | None) -> frozenset[str]:
    """The retained manifests of another generation, which no cluster of the target could take."""
    current = get_target(target or "").TARGET
    return frozenset(name for name, content in retained.items() if detect_target(content) != current)
