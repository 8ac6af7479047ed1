"""Build the files of each compiled agent and PlatformAgent, and list all expected output files."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, PairRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.common.fs import OutputReader
from kagent_render.compiler.agentplugin.model import AgentOutcome
from kagent_render.compiler.lock.inputs import CompiledPair
from kagent_render.compiler.output.layout import FileRole, Owner, classify_path
from kagent_render.compiler.output.plan import Files, OutputPlan, pair_files, plan_output
from kagent_render.compiler.prepare import PairOutcome, Preparation
from kagent_render.compiler.v0.model import V0Agent
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.credentials import find_key, is_opaque_key
from kagent_render.manifests.objects import walk_fields, walk_strings
from kagent_render.manifests.paths import LOCK, NAME_PATTERN, object_name
from kagent_render.pipeline.cache import RenderCache, decode_pair, encode_pair, root_cache_key
from kagent_render.pipeline.status import AgentResult
from kagent_render.pipeline.sync import keep_kustomization

if TYPE_CHECKING:
    from kagent_render.compiler.lock.model import Lock

_MAX_OBJECT_BYTES: Final = 1_048_576
"""The size limit for a rendered object. etcd allows 1.5 MiB, including status and managed fields."""


def render_agents(preparation: Preparation, config: RenderConfig, cache: RenderCache) -> list[AgentResult]:
    """Return one result for each agent and PlatformAgent, including those that failed to compile."""
    root_key = root_cache_key(preparation.policy, config)
    names = Counter((outcome.pair.namespace, object_name(outcome.pair)) for outcome in preparation.pairs)
    return [
        *(
            _render_pair(outcome, preparation, config, cache, root_key, names)
            for outcome in preparation.pairs
        ),
        *(_render_v0_agent(agent, preparation) for agent in preparation.v0_agents),
        *(
            _render_platform_agent(outcome, preparation, config)
            for outcome in preparation.platform_agents.outcomes
        ),
    ]


def _render_pair(
    outcome: PairOutcome,
    preparation: Preparation,
    config: RenderConfig,
    cache: RenderCache,
    root_key: str,
    names: Counter[tuple[str, str]],
) -> AgentResult:
    pair, compiled = outcome.pair, outcome.compiled
    if compiled is None:
        return AgentResult(pair, outcome, outcome.diagnostics)
    build = partial(_build_lock, compiled, preparation)
    key = root_key + compiled.fingerprint
    if (cached := cache.get(key)) is not None:
        revision, files = decode_pair(cached)
    else:
        lock, document = build()
        if errors := _check_keys(lock, document, pair, preparation):
            return AgentResult(pair, outcome, outcome.diagnostics).reject(errors)
        manifests = {manifest.name: manifest.built.content for manifest in compiled.manifests}
        revision = lock.revision
        files = pair_files(pair, dump_yaml(document).encode(), manifests)
        cache.put(key, encode_pair(revision, files))
    result = AgentResult(pair, outcome, outcome.diagnostics, revision, files, lambda: build()[0])
    errors = (
        []
        if config.locks_only
        else list(check_objects(pair, compiled.nodes[0].template.document, files, names))
    )
    return result.reject(error.with_pair(pair) for error in errors) if errors else result


def _build_lock(compiled: CompiledPair, preparation: Preparation) -> tuple[Lock, dict[str, Any]]:
    # These modules are slow to import and are not needed when every pair is cached.
    from kagent_render.compiler.lock.io import seal_with_document
    from kagent_render.compiler.lock.pin import pin_pair

    return seal_with_document(pin_pair(compiled, preparation.digested.digests, preparation.policy))


# The locks of a project repeat most of their strings.
_find_key = lru_cache(maxsize=1024)(find_key)


def _check_keys(
    lock: Lock, document: dict[str, Any], pair: PairRef, preparation: Preparation
) -> list[Diagnostic]:
    """Report the manifest fields from which an API key would be copied into a lock."""
    texts = set(walk_strings(document))
    for member in lock.agents:
        for server in member.servers:
            texts.update(server.tools)  # `walk_strings` skips the keys of a mapping.
    keys = set(filter(None, map(_find_key, texts)))
    for credential in lock.credentials:
        keys.update(filter(is_opaque_key, (credential.name, credential.key)))
    documents = preparation.documents if keys else ()
    places: list[tuple[Document, FieldPath]] = []
    for manifest in documents:
        for at, text in walk_fields(manifest.value):
            if any(key in text for key in keys):
                places.append((manifest, at))
    # A prompt template can join a key from several fields.
    if keys and not places:
        places += ((manifest, ("spec",)) for manifest in documents if manifest.ref.name == pair.template)
    message = "the value looks like an API key, so it is not written to the lock"
    hint = "keep the key in a Secret and refer to it by name; revoke it if it was committed"
    return [
        manifest.diagnostic(Reason.CREDENTIAL_LITERAL, at, message, hint=hint, sensitive=True).with_pair(pair)
        for manifest, at in places
    ]


def _render_v0_agent(agent: V0Agent, preparation: Preparation) -> AgentResult:
    from kagent_render.compiler.lock.io import seal_with_document  # slow to import
    from kagent_render.compiler.v0.lock import pin_agent

    if agent.compiled is None:
        return AgentResult(agent.pair, agent, agent.diagnostics)
    lock, document = seal_with_document(pin_agent(agent))
    if errors := _check_keys(lock, document, agent.pair, preparation):
        return AgentResult(agent.pair, agent, agent.diagnostics).reject(errors)
    files = {LOCK: dump_yaml(document).encode()}
    return AgentResult(agent.pair, agent, agent.diagnostics, lock.revision, files, lambda: lock)


def _render_platform_agent(
    outcome: AgentOutcome, preparation: Preparation, config: RenderConfig
) -> AgentResult:
    from kagent_render.compiler.agentplugin.component import (
        render_platform_agent,  # slow to import and rarely needed
    )

    if outcome.compiled is None:
        return AgentResult(outcome.ref, outcome, outcome.errors)
    lock, files = render_platform_agent(outcome.compiled, config, preparation.digested.digests)
    return AgentResult(outcome.ref, outcome, outcome.errors, lock.revision, files, lambda: lock)


def check_objects(
    pair: PairRef, root_template: Document, files: Files, names: Counter[tuple[str, str]]
) -> Iterator[Diagnostic]:
    """Report objects that are too large or have an invalid name. `names` counts the uses of each name."""
    report = partial(root_template.diagnostic, field=("metadata", "name"))
    name = object_name(pair)
    if names[pair.namespace, name] > 1 or not NAME_PATTERN.fullmatch(name):
        message = f"the Kubernetes name generated for this agent, `{name}`, is too long or not unique"
        yield report(Reason.NAME_INVALID, message=message, hint="rename the agent or its Harness")
    if (size := max(map(len, files.values()))) > _MAX_OBJECT_BYTES:
        yield report(
            Reason.REVISION_TOO_LARGE,
            message=f"a file rendered for this agent has {size:,} bytes; the limit is {_MAX_OBJECT_BYTES:,}",
            hint="shorten the prompts, or run some of the sub-agents as separate agents",
        )


def plan_directory(
    agents: Sequence[AgentResult], preparation: Preparation, config: RenderConfig, output: OutputReader
) -> OutputPlan:
    """Work out which files the output directory should contain. `output` is its current content.

    Agents that failed keep their existing files. An error that belongs to no agent, such as invalid YAML, can
    make an agent look deleted. After such an error, the files of seemingly deleted agents are kept too.
    """
    rendered = {agent.owner: agent.files for agent in agents if agent.revision is not None}
    failed = {agent.owner for agent in agents if agent.revision is None}
    kept: set[Owner] = set()
    if any(diagnostic.is_error and diagnostic.pair is None for diagnostic in preparation.diagnostics):
        kept = set(find_rendered_owners(output)).difference(rendered)
    elif failed:
        kept = failed.intersection(find_rendered_owners(output))
    return keep_kustomization(plan_output(rendered.items(), kept, locks_only=config.locks_only), output)


def find_rendered_owners(output: OutputReader) -> Iterator[Owner]:
    """Yield the agent or PlatformAgent that each lock and kustomization in `output` belongs to."""
    for entry in output.entries():
        parsed = classify_path(entry.path)
        if parsed is not None and parsed.owner is not None and parsed.role is not FileRole.MANIFEST:
            yield parsed.owner
