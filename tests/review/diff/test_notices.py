"""The review names the conversations that a change strands, and the pins that override a shared one."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.git_repositories import commit_all
from tests.render.shop import SUBSTRATE, Shop, sub_agent
from tests.render.team import edit
from tests.render.tool_pins import PIN, SHARED_PIN, add_namespace, create_project, share_pin, tool, write_pin
from tests.running import run


@pytest.fixture
def shop(tmp_path: Path) -> Shop:
    shop = Shop(tmp_path)
    shop.add_template("writer", systemPrompt="Write.")
    shop.inline["tools"] = [sub_agent("writer")]
    shop.lock()
    commit_all(tmp_path)
    return shop


def list_stranded(shop: Shop) -> set[tuple[str, str]]:
    """Return each agent that cannot update its conversations, with the title of the block that says so."""
    shop.lock()
    effects = shop.run("diff", "--offline", "-o", "json").json["effects"]
    notices = [effect for effect in effects if effect["object"].endswith("conversations")]
    return {(effect["object"], agent) for effect in notices for agent in effect["agents"]}


def test_new_prompt_strands_nothing(shop: Shop) -> None:
    shop.inline["systemPrompt"] = "Apologize."
    assert list_stranded(shop) == set()


def test_new_snapshot_location_strands_conversations(shop: Shop) -> None:
    shop.harness["substrate"] = SUBSTRATE | {"snapshotPolicy": {"location": "s3://elsewhere/shop"}}
    assert list_stranded(shop) == {("Open conversations", "shop/clerk")}
    shop.objects["Agent-clerk"]["metadata"]["annotations"] = {"render.kagent.dev/epoch": "1"}
    assert list_stranded(shop) == {("Withdrawn conversations", "shop/clerk")}


def test_definition_is_shown_with_the_pin_that_overrides_the_shared_one(tmp_path: Path) -> None:
    create_project(tmp_path)
    share_pin(tmp_path)
    commit_all(tmp_path)
    write_pin(tmp_path, tool("get", readOnlyHint=True), tool("other", readOnlyHint=True))
    edit(tmp_path / "agents/cluster.yaml", "The cluster", "Our cluster")
    assert run("render", cwd=tmp_path).status == 0
    printed = run("diff", "--offline", cwd=tmp_path).out
    (heading,) = (line for line in printed.splitlines() if line.startswith("~ RemoteMCPServer"))
    assert ("agents/cluster.yaml" in heading, PIN in heading) == (True, True)
    assert SHARED_PIN in printed
    assert "other is read-only here, but destructive" in printed


def test_edit_of_the_shared_pin_names_the_namespace_that_it_skips(tmp_path: Path) -> None:
    create_project(tmp_path)
    add_namespace(tmp_path, "shop")
    share_pin(tmp_path)
    write_pin(tmp_path, tool("get"))
    assert run("render", cwd=tmp_path).status == 0
    commit_all(tmp_path)
    edit(tmp_path / SHARED_PIN, "name: other", "name: another")
    assert run("render", cwd=tmp_path).status == 0
    effects = run("diff", "--offline", "-o", "json", cwd=tmp_path).json["effects"]
    assert "ToolPin agent-team/cluster" in {effect["object"] for effect in effects}
