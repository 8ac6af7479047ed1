"""Which abilities the rule `ability` treats as the same.

These tests compare two lists of tools. `test_rules.py` covers the way from manifests to such a list.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest
from kagent_review.access.grants import Baseline, Grant
from kagent_review.access.powers import Power, named_extent
from kagent_review.access.profiles import SANDBOXED_SHELL, Profile, ProjectSettings, Tool, ToolPower
from kagent_review.access.rbac import EVERYTHING, BoundRole, Permissions, parse_permissions
from kagent_review.access.rules.ability import grant_ability, list_grants
from kagent_review.access.steps import Step

from kagent_render.manifests.toolpins import Ability

ORIGIN = Step("agent shop/helper")
ROLE_IN_GIT = BoundRole("shop", EVERYTHING, binding=Mock())
ASSUMED_ROLE = BoundRole("*", EVERYTHING, assumption="the account was not found")
PODS = parse_permissions("delete pods")
PODS_AND_JOBS = parse_permissions("delete pods jobs.batch")

DELETE = Power(Ability.CHANGE_CLUSTER, "shop", PODS, bound=ROLE_IN_GIT)
DELETE_MORE = DELETE._replace(extent=PODS_AND_JOBS)
ASSUMED_DELETE = DELETE._replace(bound=ASSUMED_ROLE, assumptions=ASSUMED_ROLE.assumptions)
ASSUMED_UNKNOWN = ASSUMED_DELETE._replace(ability=Ability.UNKNOWN)
UNKNOWN = Power(Ability.UNKNOWN, extent=named_extent("tracker.example.com/mcp", "close"))
WRITE = UNKNOWN._replace(ability=Ability.WRITE)
SEND_ANYWHERE = Power(Ability.SEND_DATA)
SEND_TO_HOST = Power(Ability.SEND_DATA, extent=named_extent("hosts", "example.com"))
NODE_SHELL = Power(Ability.RUN_CODE, extent=named_extent("node"))


def tool(*powers: Power, login: str = "reader", **changes: Any) -> Tool:
    """Return a tool of an MCP server, to which the agent sends the credential `login`."""
    server = Mock(login=frozenset([("authorization", login)]), route=Mock(objects=[]))
    return replace(Tool("close", "", ORIGIN, powers, server=server), **changes)


def part(*powers: Power) -> Tool:
    """Return something without a name or a server that gives abilities, such as an image or a token."""
    return Tool("", "", ORIGIN, powers)


def unknown_part(name: str) -> Tool:
    return part(Power(Ability.UNKNOWN, extent=named_extent(name)))


def grants(*tools: Tool, sub_agents: Sequence[str] = ()) -> list[Grant]:
    extents = [named_extent(name) for name in sub_agents]
    profile = Profile(Mock(assumed=set()), "", ProjectSettings(), tools=list(tools), sub_agents=extents)
    return list(list_grants(profile))


def list_gains(before: list[Grant], after: list[Grant]) -> list[Permissions]:
    """Return the extent of each grant that goes beyond those `before`."""
    gains = map(Baseline(before).subtract, after)
    return [gain.extent for gain in gains if gain]


GAINS = {
    "first ability": (tool(), tool(DELETE)),
    "second ability": (tool(DELETE), tool(DELETE, WRITE)),
    "approval removed": (tool(DELETE, needs_approval=True), tool(DELETE)),
    "another ability for the same objects": (tool(DELETE), tool(DELETE._replace(ability=Ability.RUN_CODE))),
    "known ability after an unknown one": (tool(UNKNOWN), tool(UNKNOWN._replace(ability=Ability.SEND_DATA))),
    "another namespace": (tool(DELETE), tool(DELETE._replace(namespace="bank"))),
    "more objects": (tool(DELETE), tool(DELETE_MORE)),
    "shell that leaves its sandbox": (tool(SANDBOXED_SHELL), tool(SANDBOXED_SHELL, NODE_SHELL)),
    "another login for an unknown tool": (tool(UNKNOWN), tool(UNKNOWN, login="admin")),
    "another login for a writing tool": (tool(WRITE), tool(WRITE, login="admin")),
    "another login for an assumed role": (tool(ASSUMED_DELETE), tool(ASSUMED_DELETE, login="admin")),
    "another unknown part": (unknown_part("old image"), unknown_part("new image")),
    "real role after an assumed one": (tool(ASSUMED_DELETE), tool(DELETE)),
    "certain after an assumption": (tool(DELETE._replace(assumptions=frozenset(["a guess"]))), tool(DELETE)),
    "direct after an escalation": (tool(DELETE._replace(is_indirect=True)), tool(DELETE)),
    "listed after a shell could reach it": (tool(DELETE, is_bypass=True), tool(DELETE)),
}

NO_GAINS = {
    "ability that needs approval": (tool(), tool(DELETE, needs_approval=True)),
    "shell in its own sandbox": (tool(), tool(SANDBOXED_SHELL)),
    "assumed shell in its own sandbox": (
        tool(),
        tool(SANDBOXED_SHELL._replace(assumptions=frozenset(["a guess"]))),
    ),
    "another tool for the same requests": (tool(DELETE), tool(DELETE, name="remove")),
    "fewer objects": (tool(DELETE_MORE), tool(DELETE)),
    "one of all namespaces": (tool(DELETE._replace(namespace="*")), tool(DELETE)),
    "server pinned": (tool(UNKNOWN), tool(WRITE)),
    "pin removed": (tool(WRITE), tool(UNKNOWN)),
    "another login under a role in Git": (tool(DELETE), tool(DELETE, login="admin")),
    "another login for what has no limit": (tool(SEND_ANYWHERE), tool(SEND_ANYWHERE, login="admin")),
    "assumed role after a real one": (tool(DELETE), tool(ASSUMED_DELETE)),
    "escalation after a direct ability": (tool(DELETE), tool(DELETE._replace(is_indirect=True))),
    "one of all hosts": (part(SEND_TO_HOST._replace(extent=named_extent("hosts"))), part(SEND_TO_HOST)),
    "token for fewer custom resources": (
        part(ASSUMED_UNKNOWN._replace(extent=PODS_AND_JOBS)),
        part(ASSUMED_UNKNOWN),
    ),
}


@pytest.mark.parametrize("edit", GAINS)
def test_edit_is_a_gain(edit: str) -> None:
    before, after = GAINS[edit]
    assert len(list_gains(grants(before), grants(after))) == 1


@pytest.mark.parametrize("edit", NO_GAINS)
def test_edit_is_no_gain(edit: str) -> None:
    before, after = NO_GAINS[edit]
    assert list_gains(grants(before), grants(after)) == []


def test_approval_of_one_tool_does_not_excuse_another() -> None:
    after = grants(tool(DELETE_MORE, needs_approval=True), tool(DELETE, name="remove"))
    assert list_gains([], after) == [PODS]


@pytest.mark.parametrize(("missing", "is_gain"), [("first", False), ("second", False), ("third", True)])
def test_missing_sub_agent_is_a_gain_unless_the_agent_had_it(missing: str, is_gain: bool) -> None:
    before = grants(sub_agents=["first", "second"])
    assert bool(list_gains(before, grants(unknown_part(missing)))) == is_gain


def test_sub_agent_without_tools_is_no_gain() -> None:
    assert list_gains([], grants(sub_agents=["first"])) == []


def test_no_grant_is_shared_with_other_agents() -> None:
    assert [grant.is_per_agent for grant in grants(tool(DELETE), sub_agents=["first"])] == [True, True]


def test_grant_leads_from_the_tool_to_the_role() -> None:
    via = (Step("ServiceAccount shop/tools"), Step("ClusterRole edit"))
    deleting = tool(DELETE._replace(via=via))
    (grant,) = grants(deleting)
    assert grant.path == (ORIGIN, *via)
    assert grant.wording.tool_power == (deleting, deleting.powers[0])


def test_approval_restricts_an_ability() -> None:
    """The review also lists the abilities that need approval, and shows if one no longer does."""
    guarded = grant_ability(ToolPower(tool(needs_approval=True), DELETE))
    unguarded = grant_ability(ToolPower(tool(), DELETE))
    assert list_gains([guarded], [unguarded]) == [PODS]
    assert list_gains([unguarded], [guarded]) == []
