"""Say which agents' open conversations keep access that a change removes, or cannot follow the change."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from kagent_render.common.formats.yaml_reader import YAMLInvalidError
from kagent_render.redaction.display import format_sentence
from kagent_render.review.changes import EditedItem
from kagent_render.review.effects import leaves_access_behind
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.locks.gate import Comparison
from kagent_render.review.model import Block, Role
from kagent_render.revision.lock import Lock
from kagent_render.revision.paths import manifest_path
from kagent_render.revision.terms import EPOCH_ANNOTATION
from kagent_render.revision.updates import find_update_obstacle, name_engine, read_storage_layout

_KEPT = "open conversations keep the access that this change takes away"
_OUTCOME = "they stay readable, but their messages fail, and callers must start new conversations"


def describe_earlier_revisions(changes: Mapping[str, Comparison]) -> Iterator[Block]:
    """Yield blocks about the agents that lose access, which their open conversations keep.

    `changes` has the changed agents by name. The way to end the access depends on what runs the agent.
    """
    item = EditedItem("Earlier revisions")
    served = Block(item, role=Role.NOTICE, note="which can still run")
    served.effects.append(
        f"{_KEPT}; to end that, raise the annotation {EPOCH_ANNOTATION} on each of these agents,"
        " which also cancels their tasks"
    )
    on_kagent = Block(item, role=Role.NOTICE, note="which kagent can still run")
    on_kagent.effects.append(
        f"{_KEPT}; to end that, deploy the change and then run `kagent agent session upgrade ID`"
        " for each conversation"
    )
    for name, change in changes.items():
        if change.old and leaves_access_behind(change):
            block = served if change.old.is_served else on_kagent
            block.agents.append(name)
    yield from (block for block in (served, on_kagent) if block.agents)


def describe_stranded_conversations(changes: Mapping[str, Comparison]) -> Iterator[Block]:
    """Yield blocks about the agents whose conversations the server will refuse to update.

    `changes` has the changed agents by name.
    """
    staying = Block(EditedItem("Open conversations"), role=Role.NOTICE, note="which cannot be updated")
    ending = Block(EditedItem("Withdrawn conversations"), role=Role.NOTICE, note="which cannot be updated")
    for name, change in changes.items():
        # A replaced agent has a sentence of its own, and only kagent-apply updates conversations.
        if change.old is None or change.adds_harness or change.replaced:
            continue
        obstacle = _find_obstacle(change.old, change.new)
        if obstacle is None:
            continue
        old = change.old.contents
        new = change.new.contents
        is_withdrawn = new.epoch > old.epoch or new.harness_epoch > old.harness_epoch
        block = ending if is_withdrawn else staying
        block.agents.append(name)
        block.effects.append(format_sentence(f"{name} cannot update its conversations, because {obstacle}"))
    if staying.agents:
        staying.effects.append("these conversations continue on their present revision")
        staying.effects.append(f"raising the epoch would end them: {_OUTCOME}")
        yield staying
    if ending.agents:
        ending.effects.append(f"the higher epoch ends them: {_OUTCOME}")
        yield ending


def _find_obstacle(old: LockedAgent, new: LockedAgent) -> str | None:
    if not old.is_served or not new.is_served:
        return None

    def keeps_storage(path: str) -> bool:
        before = old.files.get(manifest_path(path), b"")
        after = new.files.get(manifest_path(path), b"")
        try:
            return before == after or read_storage_layout(before) == read_storage_layout(after)
        except (YAMLInvalidError, AttributeError, LookupError, TypeError):
            # The server never serves a revision with a damaged ActorTemplate, so it has no conversations.
            return True

    return find_update_obstacle(_list_engines(old), _list_engines(new), keeps_storage)


def _list_engines(agent: LockedAgent) -> dict[str, str]:
    assert isinstance(agent.lock, Lock), "a served agent is no PlatformAgent"
    return {sandbox.path: name_engine(agent.lock) for sandbox in agent.lock.sandboxes}
