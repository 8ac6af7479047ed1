"""Compile in-memory projects and extract their review facts."""

from __future__ import annotations

import functools
from collections.abc import Mapping, Sequence

from kagent_render.common.fs import CONFIG_FILE, MemoryFiles
from kagent_render.compiler.agentplugin.component import render_platform_agent
from kagent_render.compiler.agentplugin.model import PluginImage, ResolvedImages
from kagent_render.compiler.capabilities.loader import load_catalog
from kagent_render.compiler.lock.pin import pin_pair
from kagent_render.compiler.prepare import Preparation, prepare
from kagent_render.compiler.records import read_records
from kagent_render.manifests.config import RenderConfig
from kagent_render.manifests.hub import ArtifactSource
from kagent_render.manifests.packages.package import Package, PackageFile
from kagent_render.manifests.renderconfig import read_config
from kagent_render.review.changes import Change, compare_facts
from kagent_render.review.facts import (
    Fact,
    agent_facts,
    agent_lock_facts,
    config_facts,
    lock_facts,
    pair_facts,
)
from kagent_render.sources.discovery import discover_sources
from tests.compiler.lock.locks import seal_lock

Edit = tuple[str, str, str]
"""A file name, a text that occurs once in the file, and its replacement."""

SKILL = "---\nname: {0}\ndescription: Sorts what came in.\n---\n\n{1}\n"


def apply_edits(files: Mapping[str, str], *edits: Edit) -> dict[str, str]:
    """Return a copy of `files` with the edits applied."""
    result = dict(files)
    for name, old, new in edits:
        assert result[name].count(old) == 1, f"{old!r} is {result[name].count(old)} times in {name}"
        result[name] = result[name].replace(old, new)
    return result


def load_facts(files: Mapping[str, str], subject: str) -> tuple[Fact, ...]:
    """Return the facts of a pair or PlatformAgent, or of the RenderConfig if `subject` is empty."""
    config, preparation = _prepare(tuple(files.items()))
    if not subject:
        return tuple(config_facts(config))
    if subject.count("/") == 1:
        return _agent(preparation, config, subject)
    (outcome,) = (item for item in preparation.pairs if str(item.pair) == subject)
    assert outcome.compiled is not None, [item.message for item in preparation.all_diagnostics]
    lock = seal_lock(pin_pair(outcome.compiled, preparation.digested.digests, preparation.policy))
    return (*lock_facts(lock), *pair_facts(outcome.compiled, preparation.policy))


def changes_after(files: Mapping[str, str], subject: str, *edits: Edit) -> tuple[Change, ...]:
    """Return the changes that `edits` cause in a subject."""
    return compare_facts(load_facts(files, subject), load_facts(apply_edits(files, *edits), subject))


def describe_changes(items: Sequence[Change]) -> list[str]:
    """Format each change as "effect kind topic path name"."""
    return [
        " ".join(
            part for part in (change.effect, change.kind, change.topic.name, change.path, change.name) if part
        )
        for change in items
    ]


@functools.lru_cache(maxsize=4)
def _prepare(files: tuple[tuple[str, str], ...]) -> tuple[RenderConfig, Preparation]:
    reader = MemoryFiles({name: text.encode() for name, text in files})
    config, diagnostics = read_config(reader, CONFIG_FILE)
    assert config is not None, diagnostics
    records = read_records(reader, config, load_catalog())
    return config, prepare(discover_sources(reader, config).documents, config, records, _packages, _images)


def _packages(sources: Sequence[ArtifactSource]) -> dict[ArtifactSource, Package]:
    """Return a different fake skill for each source."""
    return {source: _package(source) for source in sources}


def _package(source: ArtifactSource) -> Package:
    text = SKILL.format("triage", repr(source.origin))
    return Package({"SKILL.md": PackageFile(text.encode())})


def _images(sources: Sequence[str]) -> ResolvedImages:
    return ResolvedImages({name: PluginImage(name, name.rpartition("@")[2]) for name in sources})


def _agent(preparation: Preparation, config: RenderConfig, subject: str) -> tuple[Fact, ...]:
    (compiled,) = (
        outcome.compiled for outcome in preparation.platform_agents.outcomes if str(outcome.ref) == subject
    )
    assert compiled is not None
    lock, _ = render_platform_agent(compiled, config, preparation.digested.digests)
    return (*agent_lock_facts(lock), *agent_facts(compiled))
