"""Some mistakes are errors although the agent compiles. They stop a head, but not a base or its server."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import yaml

from kagent_render.common.diagnostics import warnings
from kagent_render.packages.needs import MAX_LOADED_LENGTH
from kagent_render.revision.verify import load_revision
from tests.git_repositories import commit_all
from tests.publishing import PLUGIN_MANIFEST, skill_text
from tests.render.gitops.branches import isolate_git
from tests.render.shop import SERVER, KagentShop, Shop, sub_agent
from tests.running import tree

INLINE = "spec.template.inline"
SECRET = "bWFkZS11cC10dWxpcA=="
LONGEST = skill_text("returns").ljust(MAX_LOADED_LENGTH, "\xe9")


def write(shop: Shop, path: str, text: str) -> None:
    (shop.root / path).parent.mkdir(parents=True, exist_ok=True)
    (shop.root / path).write_bytes(text.encode())


def set_prompt(shop: Shop, text: str) -> None:
    shop.inline["systemPrompt"] = text


def set_approval(shop: Shop, value: bool | None) -> None:
    shop.inline["tools"] = [{"mcp": {"server": SERVER, "tools": ["refund"], "requireApproval": value}}]


def set_sub_agents_approval(shop: Shop, value: bool | None) -> None:
    set_approval(shop, value)
    shop.add_template("aide", systemPrompt="Help.", tools=shop.inline["tools"])
    shop.inline["tools"] = [sub_agent("aide")]


def set_skill(shop: Shop, text: str) -> None:
    write(shop, "returns/SKILL.md", text)
    shop.inline["skills"] = [{"name": "returns", "source": {"path": "returns"}}]


def set_plugin(shop: Shop, text: str) -> None:
    write(shop, "kit/plugin.json", PLUGIN_MANIFEST)
    write(shop, "kit/skills/returns/SKILL.md", text)
    shop.inline["plugins"] = [{"source": {"path": "kit"}, "skills": ["returns"]}]


def save_secret(shop: Shop, value: str) -> None:
    metadata = {"namespace": "shop", "name": "llm"}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"key": value}}
    write(shop, ".kagent/external/llm.json", json.dumps(secret))


class Mistake(NamedTuple):
    reason: str
    field: str
    apply: Callable[[Shop, Any], None]
    wrong: Any
    right: Any


MISTAKES = {
    "markers": Mistake("ConflictMarkers", f"{INLINE}.systemPrompt", set_prompt, "<<<<<<< a\nHi.", "Hi."),
    "file name": Mistake("PromptIsFileName", f"{INLINE}.systemPrompt", set_prompt, "./clerk.md", "Help."),
    "manual skill": Mistake(
        "SkillFieldIgnored",
        f"{INLINE}.skills[0]",
        set_skill,
        skill_text("returns", front_matter="disable-model-invocation: true\n"),
        skill_text("returns"),
    ),
    "long skill": Mistake("SkillTooLong", f"{INLINE}.skills[0]", set_skill, f"{LONGEST}.", LONGEST),
    "long plugin": Mistake(
        "SkillTooLong", f"{INLINE}.plugins[0].skills[0]", set_plugin, f"{LONGEST}.", LONGEST
    ),
    "approval": Mistake("ApprovalEmpty", f"{INLINE}.tools[0].mcp.requireApproval", set_approval, None, False),
    "sub-agent": Mistake(
        "ApprovalEmpty", "spec.tools[0].mcp.requireApproval", set_sub_agents_approval, None, True
    ),
    "secret": Mistake("SecretValueSaved", "data", save_secret, SECRET, ""),
}
each_mistake = pytest.mark.parametrize("mistake", MISTAKES.values(), ids=MISTAKES)


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
    isolate_git(monkeypatch)
    return Shop(tmp_path)


@contextmanager
def earlier_release() -> Iterator[None]:
    """Render as a release that lets these mistakes pass."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(warnings, "ALWAYS_STRICT", frozenset())
        yield


@each_mistake
def test_mistake_is_served_but_fails_every_check(shop: Shop, mistake: Mistake) -> None:
    mistake.apply(shop, mistake.right)
    shop.lock()
    commit_all(shop.root)
    mistake.apply(shop, mistake.wrong)
    with earlier_release():
        revision = shop.lock()["revision"]
    for command in ("render", "check", "diff"):
        assert shop.errors(command) == [(mistake.reason, mistake.field)]
    refused = shop.run("generate")
    assert (refused.status, refused.out, mistake.reason in refused.err) == (1, "", True)
    served = load_revision(tree(shop.root / "rendered").get, "shop/runtime/clerk")
    assert served.lock.revision == revision


@each_mistake
@pytest.mark.parametrize("branch", [None, "deploy"])
def test_correction_is_an_ordinary_edit(shop: Shop, mistake: Mistake, branch: str | None) -> None:
    shop.config["outputBranch"] = branch
    mistake.apply(shop, mistake.wrong)
    with earlier_release():
        assert shop.run("check" if branch else "render").status == 0
        commit_all(shop.root)
        if branch:
            assert shop.run("commit", "--offline").status == 0
    mistake.apply(shop, mistake.right)
    if branch is None:
        shop.lock()
    review = shop.run("diff", "--offline", "--strict", "--fail-on", "risk", "-o", "json")
    assert (review.status, review.errors, review.json["risks"]) == (0, [], [])
    assert SECRET not in review.out + shop.run("diff", "--offline").out


def test_correction_is_an_ordinary_edit_for_kagents_controller(tmp_path: Path) -> None:
    shop = KagentShop(tmp_path)
    set_approval(shop, None)
    with earlier_release():
        shop.commit()
    set_approval(shop, True)
    review = shop.review("-o", "json")
    assert (review.status, review.errors, review.json["risks"]) == (0, [], [])


@each_mistake
def test_only_a_matter_of_intent_can_be_accepted(shop: Shop, mistake: Mistake) -> None:
    mistake.apply(shop, mistake.wrong)
    entries = [line for line in shop.run("render").err.splitlines() if "EXPLAIN WHY" in line]
    if mistake.reason in ("ApprovalEmpty", "SecretValueSaved"):
        assert entries == []
        shop.config["accept"] = [
            {"reason": mistake.reason, "object": "Agent/shop/clerk", "why": "We like it."}
        ]
        assert [field for _, field in shop.errors()] == ["spec.accept[0].reason"]
    else:
        shop.config["accept"] = yaml.safe_load(entries[0].replace("EXPLAIN WHY", "We have read it."))
        assert shop.run("render", "--strict").status == 0


@each_mistake
def test_keep_going_holds_back_only_the_agent_concerned(shop: Shop, mistake: Mistake) -> None:
    other = dict(shop.inline)
    for name in ("cook", "guard"):
        shop.add("Agent", name, template={"inline": other}, harnessRef={"name": "runtime"})
    shop.lock()
    before = tree(shop.root / "rendered/shop/runtime/clerk")
    mistake.apply(shop, mistake.wrong)
    other["systemPrompt"] = "Cook."
    del shop.objects["Agent-guard"]
    (shop.root / "Agent-guard.yaml").unlink()
    assert shop.run("render", "--keep-going").status == 1
    output = shop.root / "rendered/shop/runtime"
    assert tree(output / "clerk") == before
    assert "Cook." in (output / "cook/revision.lock.yaml").read_text()
    assert not (output / "guard").exists()


def test_empty_approval_is_refused_in_the_proposals_api(shop: Shop) -> None:
    set_approval(shop, None)
    shop.add_template("aide", "kagent.dev/v1alpha2", systemPrompt="Help.", tools=shop.inline.pop("tools"))
    assert shop.errors() == [("ApprovalEmpty", "spec.tools[0].mcp.requireApproval")]


def test_empty_approval_is_refused_for_kagents_controller(tmp_path: Path) -> None:
    shop = KagentShop(tmp_path)
    set_approval(shop, None)
    assert shop.errors() == [("ApprovalEmpty", f"{INLINE}.tools[0].mcp.requireApproval")]


@pytest.mark.parametrize("field", ["disable-model-invocation: true", "disallowed-tools: refund"])
def test_restricted_skill_is_refused_in_a_plugin_too(shop: Shop, field: str) -> None:
    set_plugin(shop, skill_text("returns", front_matter=f"{field}\n"))
    assert shop.errors() == [("SkillInvalid", f"{INLINE}.plugins[0].skills[0]")]


def test_long_file_beside_the_instructions_passes(shop: Shop) -> None:
    set_skill(shop, skill_text("returns"))
    write(shop, "returns/prices.csv", f"{LONGEST}.")
    assert shop.errors() == []


@pytest.mark.parametrize(
    ("target", "mode", "is_reported"),
    [
        ("ateapi/v1", "Handoff", True),
        ("ateapi/v1", "AsTool", False),
        ("ateapi/v1", None, False),
        ("kagent/v1", "Handoff", False),
    ],
)
def test_written_handoff_gets_a_warning(shop: Shop, target: str, mode: str | None, is_reported: bool) -> None:
    shop.config["target"] = target
    shop.add_template("aide", systemPrompt="Help.")
    shop.inline["tools"] = [sub_agent("aide")]
    shop.inline["tools"][0]["subAgent"]["mode"] = mode
    result = shop.run("render", "-o", "json")
    found = [(item["severity"], item["reason"], item["field"]) for item in result.json["diagnostics"]]
    assert result.status == 0
    assert (("warning", "FieldIgnored", f"{INLINE}.tools[0].subAgent.mode") in found) == is_reported


def test_handoff_that_kubectl_filled_in_gets_no_warning(shop: Shop) -> None:
    binding = sub_agent("aide")
    binding["subAgent"]["mode"] = "Handoff"
    shop.add_template("aide", systemPrompt="Help.")
    shop.add_template("desk", systemPrompt="Ask.", tools=[binding])
    shop.agent["template"] = {"ref": {"name": "desk"}}
    assert shop.run("render", "--strict").status == 1
    (shop.root / "AgentTemplate-desk.yaml").unlink()
    write(shop, ".kagent/external/desk.yaml", yaml.safe_dump(shop.objects.pop("AgentTemplate-desk")))
    assert shop.run("render", "--strict").status == 0
