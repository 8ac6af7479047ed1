"""While a project has an error, a PlatformAgent keeps its files if the new ones may drop or repeat a plugin.

`test_operator.py` checks the effect on the output.
"""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from kagent_render.agentplugin.holds import hold_plugins
from kagent_render.agentplugin.lock import PlatformAgentLock
from kagent_render.agentplugin.outcomes import PlatformAgents
from kagent_render.common.diagnostics.model import PlatformAgentRef
from tests.render.agentplugin.platform import plugin
from tests.sample_manifests import documents

AGENT = PlatformAgentRef("ops", "first")
NEIGHBOR = PlatformAgentRef("ops", "second")
ELSEWHERE = PlatformAgentRef("lab", "first")

# The plugin `deleted` has no manifest. Only an object of another kind has its name.
MANIFESTS = plugin("pager"), "{apiVersion: v1, kind: ConfigMap, metadata: {name: deleted}}"

Locked = dict[PlatformAgentRef, list[str] | None]

# Each case has the plugins in the existing locks, those in AGENT's new lock, whether some plugin belongs to
# no agent, and whether AGENT keeps its files.
CASES: dict[str, tuple[Locked, list[str], bool, bool]] = {
    "unchanged": ({AGENT: ["pager"]}, ["pager"], True, False),
    "new agent": ({}, [], True, False),
    "never had the plugin": ({AGENT: []}, [], True, False),
    "gains a plugin": ({AGENT: []}, ["pager"], False, False),
    "loses a plugin that is still declared": ({AGENT: ["pager"]}, [], False, True),
    "loses a deleted plugin": ({AGENT: ["deleted"]}, [], False, False),
    "loses a plugin that may be the orphan": ({AGENT: ["deleted"]}, [], True, True),
    "unreadable lock that may have had the plugin": ({AGENT: None}, [], False, True),
    "unreadable lock, but it gets every plugin": ({AGENT: None}, ["pager"], False, False),
    "takes a plugin from a neighbor": ({AGENT: [], NEIGHBOR: ["pager"]}, ["pager"], False, True),
    "namesake in another namespace": ({ELSEWHERE: ["pager"]}, ["pager"], False, False),
}


@pytest.mark.parametrize(("locked", "planned", "has_orphan", "is_held"), CASES.values(), ids=CASES)
def test_agent_is_held(locked: Locked, planned: list[str], has_orphan: bool, is_held: bool) -> None:
    committed: dict[PlatformAgentRef, PlatformAgentLock | None] = dict.fromkeys(locked)
    for ref, names in locked.items():
        if names is not None:
            committed[ref] = PlatformAgentLock(ref, {"plugins": {name: {} for name in names}})
    compiled = PlatformAgents(diagnostics=(Mock(is_error=False), Mock(is_error=has_orphan)))
    held = hold_plugins({AGENT: set(planned)}, committed, documents(*MANIFESTS), compiled)
    assert list(held) == ([AGENT] if is_held else [])
