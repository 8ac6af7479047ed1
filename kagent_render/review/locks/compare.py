"""Compare the locks of the base with those of the head. The result has one block for each edited object."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from functools import cache
from typing import Any

from kagent_render.common.values import fingerprint, group_by
from kagent_render.compiler.lock.fields import parse_key
from kagent_render.manifests.redaction.display import HIDDEN, HIDDEN_NEW, format_sentence, hide_edit
from kagent_render.manifests.source_identity import abbreviate_hashes
from kagent_render.review.changes import ChangeKind, EditedItem, Patch
from kagent_render.review.locks.agent import LockedAgent, ObjectKey
from kagent_render.review.locks.hidden import reveal
from kagent_render.review.locks.rules import Grant, format_host, is_setting, list_grants
from kagent_render.review.model import (
    EFFECT,
    RISK,
    SIGNS,
    AgentChange,
    Block,
    Consequence,
    EditedField,
    Finding,
)
from kagent_render.review.skill_files import compare_skill_files
from kagent_render.review.textdiff import unified_diff


def compare_locks(
    base: Sequence[LockedAgent], head: Sequence[LockedAgent]
) -> tuple[list[AgentChange], list[Block], list[Finding]]:
    """Return the agents that changed, the blocks that show how, and the risks."""
    neighbours = group_by(base, lambda agent: (agent.project, agent.ref.namespace))

    @cache
    def list_shared(project: str, namespace: str) -> set[object]:
        grants = (grant for agent in neighbours[project, namespace] for grant in list_grants(agent))
        return {grant[:2] for grant in grants if grant.is_shared}

    changes, findings = [], []
    blocks: dict[object, Block] = {}
    for old, new in _pair_agents(base, head):
        if old and new and old.lock.spec == new.lock.spec:
            continue
        agent, earlier = new or old, old or new
        assert agent and earlier
        changes.append(AgentChange(agent.title, old and old.lock.revision, new and new.lock.revision))
        gains = [
            grant
            for grant in _list_gains(old, new)
            if old or not (grant.is_shared and grant[:2] in list_shared(earlier.project, agent.ref.namespace))
        ]
        if old and new and _list_inputs(old) == _list_inputs(new):
            # No input changed, so another release wrote the base.
            text, item = "is rendered differently from the same manifests", EditedItem(*new.find_owner())
            line = Consequence(RISK, text, "unreviewed", patches=tuple(_compare_files(old, new)))
            blocks[new] = Block(item, "~", agents=[new.title], consequences=[line])
            findings.append(Finding("unreviewed", text, "", 0, new.lock.revision, (new.title,)))
        by_cause = group_by(gains, lambda grant: grant.cause)
        for key in agent.objects if new else [agent.find_owner()]:
            item = EditedItem(*key, agent.ref.namespace, *agent.positions.get(key, ("", 0)))
            block = _write_block(item, old, new, by_cause[key])
            if block.fields or block.consequences or not new:
                identity = key, block.sign, fingerprint([block.fields, block.consequences])
                blocks.setdefault(identity, block).agents.append(agent.title)
                blocks[identity].copies.add(item)
            for grant in by_cause[key]:
                text = format_sentence(grant.text or f"{item.title} has new settings")
                findings.append(Finding(grant.rule, text, item.file, item.line, grant.key, (agent.title,)))
    return changes, list(blocks.values()), findings


def _list_inputs(agent: LockedAgent) -> object:
    return agent.objects, {**agent.lock.spec, "sandboxes": None, "digests": None, "revision": None}


def _compare_files(old: LockedAgent, new: LockedAgent) -> Iterator[Patch]:
    for name in sorted(old.files.keys() | new.files.keys()):
        before, after = (each.files.get(name, b"").decode(errors="replace") for each in (old, new))
        if before != after:
            yield Patch(name, ChangeKind.CHANGED, unified_diff(before, after, is_prose=False))


def _pair_agents(
    base: Sequence[LockedAgent], head: Sequence[LockedAgent]
) -> Iterator[tuple[LockedAgent | None, LockedAgent | None]]:
    """Pair agents by name. One may continue a removed agent, if it, its project or Harness was renamed."""
    removed = {(agent.project, agent.ref): agent for agent in base}
    pairs = {new: removed.pop((new.project, new.ref), None) for new in head}
    remaining = {agent.project for agent in head}
    for new, old in pairs.items():
        matches = [
            key
            for key, other in removed.items()
            if other.ref.namespace == new.ref.namespace
            and (
                other.ref.name == new.ref.name
                or other.lock.spec.get("agents", ()) == new.lock.spec.get("agents")
            )
            and (other.project == new.project or other.project not in remaining)
        ]
        yield (removed.pop(matches[0]) if matches and not old else old), new
    yield from ((old, None) for old in removed.values())


def _list_gains(old: LockedAgent | None, new: LockedAgent | None) -> Iterator[Grant]:
    known = {(*grant[:2], holder) for grant in list_grants(old) for holder in grant.holders} if old else set()
    for grant in list_grants(new) if new else ():
        wider = [grant.key]
        if grant.rule == "ability":  # A tool without a pin could do anything, and so could `*`.
            wider += ((grant.key[0], name, "effect unknown") for name in (grant.key[1], "*"))
        elif grant.rule == "egress":
            wider.append((re.sub(r"//[^.]+", "//*", str(grant.key[0])),))
        if known.isdisjoint((grant.rule, key, holder) for key in wider for holder in grant.holders):
            yield grant


def _write_block(
    item: EditedItem, old: LockedAgent | None, new: LockedAgent | None, gains: Sequence[Grant]
) -> Block:
    key = item.kind, item.name
    if new is None:
        return Block(item, "-")
    before, after = old.objects.get(key) if old else None, new.objects[key]
    block = Block(item, SIGNS[ChangeKind.between(before, after)])
    # Of a new agent, the reader needs the shared objects only if they grant something.
    if old or gains or item.kind.startswith("Agent"):
        for name in after | (before or {}):
            if (before or {}).get(name) != after.get(name):
                block.fields.append(_write_field(key, name, old, new))
    block.consequences += dict.fromkeys(
        Consequence(RISK, format_sentence(grant.text), grant.rule) for grant in gains if grant.text
    )
    for rule in {grant.rule for grant in gains} - {line.rule for line in block.consequences}:
        for line in block.fields:
            line.rules.update([rule] if is_setting(item.kind, line.name) else [])
    if old and key == new.find_owner():
        block.consequences += _describe_losses(old, new)
    return block


def _describe_losses(old: LockedAgent, new: LockedAgent) -> Iterator[Consequence]:
    """Name the objects that an agent stops using, and what a sub-agent shares once it has no sandbox."""
    for kind, name in sorted(old.objects.keys() - new.objects.keys()):
        yield Consequence(EFFECT, f"no longer uses {kind} {name}")
    for sandbox in old.sandboxes:
        key = f"/{sandbox.path}"
        if key in new.lock.spec.get("agents", {}) and key not in new.lock.spec["sandboxes"]:
            sent = [header for headers in sandbox.reaches.values() for header in headers.values()]
            secrets = [f"Secret {each['secret']}" for each in (*sent, *sandbox.secrets) if "secret" in each]
            shared = ", ".join([*map(format_host, sandbox.reaches), *secrets])
            yield Consequence(EFFECT, f"sub-agent {sandbox.path} now shares {shared} with its parent")


def _write_field(key: ObjectKey, name: str, old: LockedAgent | None, new: LockedAgent) -> EditedField:
    """Describe one edited line, without its credentials."""
    before, after = old.objects.get(key, {}).get(name) if old else None, new.objects[key].get(name)
    kind = ChangeKind.between(before, after)
    line = EditedField(SIGNS[kind], name)
    if name.startswith("files[") and after in new.skills:
        line.patches = compare_skill_files(old.skills.get(str(before)) if old else None, new.skills[after])
    elif name == "systemPrompt" or name.startswith("pinned["):
        lines = unified_diff(reveal(before or ""), reveal(after or ""))
        line.patches = (Patch("", kind, lines),)
        if any(text[0] == "+" and (HIDDEN in text or HIDDEN_NEW in text) for text in lines):
            line.note = "the added text is redacted and cannot be reviewed"
    else:
        line.old, line.new = format_values(name, before, after, filter(None, [old, new]))
    return line


def format_values(name: str, old: Any, new: Any, agents: Iterable[LockedAgent]) -> tuple[str, str]:
    """Format both values of a lock's line, with credentials hidden and invisible text revealed."""
    # The header that reads a ConfigMap's key may mark it as a credential.
    for alias in (alias for agent in agents for alias in agent.list_aliases(name)):
        if hide_edit(old, new, tuple(map(str, parse_key(alias)))) != (old, new):
            return format_values(alias, old, new, ())
    if not (name.startswith(("tools[", "files[")) and name.endswith("]")):
        old, new = hide_edit(old, new, tuple(map(str, parse_key(name))))
    before, after = (
        "" if value is None else reveal(value if isinstance(value, str) and value else json.dumps(value))
        for value in (old, new)
    )
    short = abbreviate_hashes(before), abbreviate_hashes(after)
    return (before, after) if "://" in before + after or short[0] == short[1] else short
