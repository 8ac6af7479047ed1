"""Test that a lock's own diff names what changed, and that locks of the first format keep working."""

from __future__ import annotations

import difflib
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render import load_revision
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.compiler.lock.io import document_revision
from kagent_render.compiler.lock.pin import lock_pins
from kagent_render.manifests.hub import ArtifactSource, GitSource
from kagent_render.manifests.toolpins import PinnedTool, ToolPin
from tests.cached import cache_package, read_package
from tests.git_repositories import git
from tests.render.compiler.lock.locks import to_version_1
from tests.render.shop import IMAGE, SERVER, Shop, sub_agent
from tests.review.inventory.repository import Repository
from tests.running import tree
from tests.support import REPOSITORY

V0 = "kagent.dev/v1alpha2"
TARGETS = ["ateapi/v1", "ate.dev/v1alpha1", "kagent/v1", "kagent/v0"]


def make_shop(root: Path, target: str, tools: list[str]) -> Shop:
    """Build an agent with `tools`, and with `refund`, which needs approval."""
    shop = Shop(root)
    shop.config |= {"target": target}
    if target == "ate.dev/v1alpha1":
        shop.config["substrate"] = {"pauseImage": IMAGE}
    guarded = {"server": SERVER, "tools": ["refund"], "requireApproval": True}
    shop.inline["tools"] = [{"mcp": {"server": {**SERVER}, "tools": tools}}, {"mcp": guarded}]
    if target == "kagent/v0":
        del shop.objects["Harness-runtime"]
        for value in shop.objects.values():
            value["apiVersion"] = V0
        bindings = [
            {"mcpServer": {**SERVER, "toolNames": tools}},
            {"mcpServer": {**SERVER, "toolNames": ["refund"], "requireApproval": ["refund"]}},
        ]
        shop.inline = {"modelConfig": "model", "systemMessage": "Serve.", "tools": bindings}
        shop.add("Agent", "clerk", V0, declarative=shop.inline)
    return shop


def render(shop: Shop) -> Path:
    assert shop.errors() == []
    return next(shop.root.glob("rendered/**/clerk/revision.lock.yaml"))


def members(shop: Shop) -> Any:
    return yaml.safe_load(render(shop).read_text())["spec"]["agents"]


def count_changed_lines(before: str, after: str) -> int:
    edits = difflib.SequenceMatcher(None, before.splitlines(), after.splitlines(), False).get_opcodes()
    return sum(max(end - start, stop - first) for kind, start, end, first, stop in edits if kind != "equal")


def copy_example(name: str, directory: Path) -> tuple[Repository, Path]:
    root = shutil.copytree(REPOSITORY / "examples" / name, directory / name)
    git(root, "init", "--quiet")
    return Repository(root), next(root.rglob("revision.lock.yaml"))


def edit(path: Path, old: str, new: str) -> None:
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


@pytest.mark.parametrize("target", TARGETS)
def test_names_model_and_tools_in_a_short_diff(tmp_path: Path, target: str) -> None:
    tools = ["track"]
    shop = make_shop(tmp_path, target, tools)
    shop.model["openAI"] = {"temperature": "0.2"}
    before = render(shop).read_text()
    tools.append("cancel")
    after = render(shop).read_text()
    assert count_changed_lines(before, after) <= 12
    assert after.partition("\nspec:\n")[2].startswith("""\
  agents:
    - path: ""
      name: clerk
      models:
        - provider: OpenAI
          model: gpt
          config: model
          options:
            temperature: "0.2"
      servers:
        - kind: RemoteMCPServer
          name: orders
          url: https://orders.example.com/mcp
          tools:
            orders/cancel: allowed
            orders/refund: needs approval
            orders/track: allowed
  bindings: []
""")


@pytest.mark.parametrize(
    "addition",
    [
        "pods_log, pods_get]",
        "pods_log, pods_exec]",
        "pods_log]\n  - mcp: {server: {kind: RemoteMCPServer, name: cluster}, tools: [pods_exec]}",
    ],
)
def test_adding_a_pinned_tool_is_a_short_diff(tmp_path: Path, addition: str) -> None:
    repo, lock = copy_example("oncall", tmp_path)
    same_tools = "{server: {kind: RemoteMCPServer, name: cluster}, tools: [events_list, pods_list, pods_log]}"
    edit(repo.path / "agents/writer.yaml", "spec:\n", f"spec:\n  tools: [mcp: {same_tools}]\n")
    repo.render()
    before = lock.read_text()
    edit(repo.path / "agents/assistant.yaml", "pods_log]", addition)
    repo.render()
    assert 0 < count_changed_lines(before, lock.read_text()) <= 12


def test_agents_share_the_definitions_of_a_large_server() -> None:
    pin = ToolPin("shop", "orders", {f"t{index}": PinnedTool({"name": f"t{index}"}) for index in range(51)})
    (entry,) = lock_pins([("", "orders", pin), ("aide", "orders", pin)])
    assert entry.used_by == ("", "aide")


@pytest.mark.parametrize("target", TARGETS)
def test_says_that_all_tools_are_allowed(tmp_path: Path, target: str) -> None:
    (server,) = members(make_shop(tmp_path, target, []))[0]["servers"]
    assert server["allTools"] == "allowed"
    # Only kagent-runtime promises that the stricter binding wins.
    assert (server["tools"]["orders/refund"] == "needs approval") == target.startswith("ate")


def test_does_not_repeat_a_tool_list_that_the_runtime_ignores(tmp_path: Path) -> None:
    shop = make_shop(tmp_path, "kagent/v1", ["track"])
    shop.harness["claude"] = shop.harness.pop("kagent")
    shop.model["provider"] = "Anthropic"
    shop.inline["tools"].pop()
    (server,) = members(shop)[0]["servers"]
    assert (server["allTools"], server.get("tools")) == ("allowed", None)


@pytest.mark.parametrize("target", ["kagent/v1", "kagent/v0"])
def test_says_what_is_unknown(tmp_path: Path, target: str) -> None:
    shop = make_shop(tmp_path, target, ["track"])
    del shop.objects["ModelConfig-model"], shop.objects["RemoteMCPServer-orders"]
    shop.inline["tools"].append(sub_agent("aide") if target == "kagent/v1" else {"agent": {"name": "aide"}})
    clerk, aide = members(shop)
    assert clerk["models"] == [{"provider": "(unknown)", "model": "(unknown)", "config": "model"}]
    assert clerk["servers"][0]["url"] == "(unknown)"
    assert set(aide) == {"path", "name", "note"}


@pytest.mark.parametrize(
    ("target", "url", "shown"),
    [
        *((target, "https://a.example/v1?k=hunter2", "https://a.example/v1") for target in TARGETS),
        ("kagent/v0", "https://me:hunter2@a.example:8/@org/mcp#hunter2", "https://a.example:8/@org/mcp"),
        ("kagent/v0", "me:hunter2@${HOST}/mcp;key=hunter2", "${HOST}/mcp"),
        ("kagent/v0", "https://me:1/hunter2@a.example/mcp", "(not shown)"),
        ("kagent/v0", "https://me:hunter2?@a.example/mcp", "(not shown)"),
        ("kagent/v0", "https://a.example/s/Zk8hunter2Qx7Lm0Pw/mcp", "https://a.example/s/(not shown)/mcp"),
        ("kagent/v0", "https://a.example/Zk8hunter2-Qx7_Lm0Pw", "https://a.example/(not shown)"),
    ],
)
def test_holds_no_query_password_or_header(tmp_path: Path, target: str, url: str, shown: str) -> None:
    shop = make_shop(tmp_path, target, ["track"])
    shop.server |= {"url": url, "headersFrom": [{"name": "X-Team", "value": "hunter2"}]}
    shop.model |= {"openAI": {"baseUrl": url}, "defaultHeaders": {"X-Team": "hunter2"}}
    text = render(shop).read_text()
    assert "hunter2" not in text
    assert text.count(f"url: {shown}\n") == 2


@pytest.mark.parametrize("target", TARGETS)
def test_check_rejects_a_hand_edit(tmp_path: Path, target: str) -> None:
    shop = make_shop(tmp_path, target, ["track"])
    lock = render(shop)
    edit(lock, "track: allowed", "track: needs approval")
    assert shop.errors("check") == [("LockInvalid", "spec.revision")]
    spec = yaml.safe_load(lock.read_text())["spec"]
    edit(lock, spec["revision"], document_revision(spec))
    assert [reason for reason, _ in shop.errors("check")] == ["LockStale"]


def test_names_a_plugins_variables_and_keys_without_values(tmp_path: Path) -> None:
    repo, lock = copy_example("plugins", tmp_path)
    plugin = repo.path / "plugins/stockoutinvestigator.yaml"
    edit(plugin, "6h", "hunter2")
    edit(plugin, "- stockouts", "- hunter2")
    repo.render()
    assert "hunter2" not in lock.read_text()
    assert yaml.safe_load(lock.read_text())["spec"]["summary"][2] == {
        "name": "stockoutinvestigator",
        "image": yaml.safe_load(plugin.read_text())["spec"]["image"],
        "profile": "platform",
        "variables": {"STOCKOUT_LOOKBACK": "literal"},
        "configKeys": ["platform_toolsets.pubsub", "platforms.pubsub.extra.subscriptions"],
    }
    edit(lock, "STOCKOUT_LOOKBACK", "OTHER")
    assert {error["reason"] for error in repo.run("check").errors} == {"LockInvalid"}


@pytest.mark.parametrize("example", ["oncall", "plugins"])
def test_render_updates_version_1_offline_and_the_review_passes(tmp_path: Path, example: str) -> None:
    repo, lock = copy_example(example, tmp_path)
    if example == "plugins":  # Leave a tag, whose digest only the lock knows.
        edit(repo.path / "plugins/runbooks.yaml", f"@sha256:{'1' * 64}", "")
        edit(lock, f"@sha256:{'1' * 64}", "")
        write_version_1(lock)
        assert f"@sha256:{'1' * 64}" in repo.render()
    else:  # Version 1 has no copies of skills.
        origin = GitSource(
            "https://github.com/example/agents.git", "aefe56e928c40071f1de90b2491dffa1e6cb528f"
        )
        cache_package(ArtifactSource(origin, "skills/triage"), read_package(repo.path / "skills/triage"))
    current = tree(repo.path / "rendered")
    write_version_1(lock)
    repo.commit()
    (error,) = repo.run("check").errors
    assert error["reason"] == "LockStale"
    assert "kagent-render render" in error["hint"]
    repo.render()
    assert tree(repo.path / "rendered") == current
    review = repo.run("diff", "--fail-on", "widening")
    assert review.status == 0, review.out


def test_version_1_is_served_and_explains_an_edited_setting(tmp_path: Path) -> None:
    shop = make_shop(tmp_path, "ateapi/v1", ["track"])
    write_version_1(render(shop))
    assert load_revision(tree(tmp_path / "rendered").get, "shop/runtime/clerk").manifests
    shop.config["controller"] = {"name": "other"}
    assert shop.errors("check") == [("LockStale", "spec.controller.name")]


def write_version_1(lock: Path) -> None:
    """Rewrite an agent's output as the first version had it: with versioned file names and no skills."""
    document = yaml.safe_load(lock.read_text())
    for boundary in document["spec"].get("boundaries", ()):
        old_path = f"actortemplates/{boundary['actorTemplate']}.yaml"
        (lock.parent / boundary["manifest"]).rename(lock.parent / old_path)
        boundary["manifest"] = old_path
    for artifact in document["spec"].get("artifacts", ()):
        for skill in artifact["skills"]:
            (lock.parent / skill.pop("file")).unlink()
    lock.write_text(dump_yaml(to_version_1(document)))
