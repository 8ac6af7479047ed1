"""Input past a limit gets one refusal that names the real cause, and locked output gets a message."""

from __future__ import annotations

import itertools
import random
import re
from pathlib import Path

import pytest

from kagent_render.compiler.controller.v0.agents import MAX_CALL_DEPTH
from kagent_render.manifests.sizes import MAX_MANIFEST_LENGTH, MAX_MANIFEST_STRINGS
from kagent_render.pipeline.output import disk, locking
from tests.git_repositories import git
from tests.render.repository import AGENTS, OLD_AGENTS, PROMPTS, Repository, config
from tests.running import run

_HUGE = "ü" * (1024 * 1024 + 1)
_OVERSIZED = "ü" * (MAX_MANIFEST_LENGTH + 1)
_PROMPT = "      systemPromptFrom:\n        name: prompts\n        key: prompt.md\n"
_SKILL = "---\nname: triage\ndescription: Sorts parcels.\n---\nSort them.\n"


@pytest.fixture
def repository(tmp_path: Path) -> Repository:
    git(tmp_path, "init", "--quiet")
    repository = Repository(tmp_path)
    repository.write({"kagent-render.yaml": config(), "agents.yaml": AGENTS})
    return repository


def list_reasons(repository: Repository) -> list[str]:
    diagnostics = repository.run("render").json["diagnostics"]
    return [found["reason"] for found in diagnostics if found["severity"] in ("error", "warning")]


@pytest.mark.parametrize(
    ("old", "new"),
    [(_PROMPT, f"      systemPrompt: {_HUGE}\n"), ("Help.", _HUGE)],
    ids=["inline", "ConfigMap"],
)
def test_huge_prompt_is_refused_once(repository: Repository, old: str, new: str) -> None:
    repository.write({"agents.yaml": AGENTS.replace(old, new)})
    assert list_reasons(repository) == ["RevisionTooLarge"]


def test_prompt_that_agents_share_is_refused_once(repository: Repository) -> None:
    agent = AGENTS.split("---\n")[2]
    others = "".join("---\n" + agent.replace("clerk", name) for name in ("porter", "night-porter"))
    repository.write({"agents.yaml": AGENTS.replace("Help.", "ü" * 200_000) + others})
    errors = run("render", cwd=repository.path).err
    assert errors.count("error[") == 1
    assert "error[RevisionTooLarge]: the prompt has 400,000 bytes" in errors


_OLD_PROMPT = "systemMessageFrom: {type: ConfigMap, name: prompts, key: prompt.md}"
_OLD_WITH_CONFIG_MAP = OLD_AGENTS.replace("systemMessage: Help.", _OLD_PROMPT) + "---\n" + PROMPTS
_NAMESAKE = PROMPTS.replace("name: prompts", "name: prompts, namespace: other").replace("Help.", _OVERSIZED)
_MANY = "[" + "a, " * MAX_MANIFEST_STRINGS + "]"
_OVERSIZED_MANIFESTS = {
    "spec.template.inline.description": (AGENTS, _PROMPT, f"{_PROMPT}      description: {_OVERSIZED}\n"),
    "spec.template.inline": (AGENTS, _PROMPT, f"{_PROMPT}      ? {_OVERSIZED}\n      : long key\n"),
    "spec.model": (AGENTS, "gpt-5-mini", _OVERSIZED),
    "data[prompt.md]": (AGENTS, "Help.", _OVERSIZED),
    "spec.template.inline.tools": (AGENTS, _PROMPT, f"{_PROMPT}      tools: {_MANY}\n"),
}
_OVERSIZED_OLD_MANIFESTS = {
    "spec.declarative.systemMessage": (OLD_AGENTS, "Help.", _OVERSIZED),
    "spec.model": (OLD_AGENTS, "gpt-5-mini", _OVERSIZED),
    "data[prompt.md]": (_OLD_WITH_CONFIG_MAP, "Help.", _OVERSIZED),
    "spec.declarative.tools": (OLD_AGENTS, "[]", _MANY),
}


@pytest.mark.parametrize(
    ("target", "field"),
    [
        *itertools.product(("ateapi/v1", "kagent/v1"), _OVERSIZED_MANIFESTS),
        *itertools.product(("kagent/v0",), _OVERSIZED_OLD_MANIFESTS),
    ],
)
def test_oversized_manifest_is_refused_once_at_its_bulk(
    repository: Repository, target: str, field: str
) -> None:
    text, old, new = (_OVERSIZED_OLD_MANIFESTS if target == "kagent/v0" else _OVERSIZED_MANIFESTS)[field]
    repository.write({"kagent-render.yaml": config(target=target), "agents.yaml": text.replace(old, new)})
    result = run("render", cwd=repository.path)
    reason = "InvalidSpec" if field.endswith("tools") else "RevisionTooLarge"
    assert (result.status, re.findall(r"(?:error|warning)\[(\w+)", result.err)) == (1, [reason])
    assert f" at {field}\n" in result.err


@pytest.mark.parametrize(
    ("addition", "errors"),
    [
        (f"# {_OVERSIZED}", []),
        (f"---\n{_NAMESAKE}", []),
        (f"      description: {_OVERSIZED}", ["RevisionTooLarge"]),
    ],
    ids=["huge comment", "oversized namesake of a used ConfigMap", "oversized agent"],
)
def test_huge_file_is_searched_for_ambiguous_values(
    repository: Repository, addition: str, errors: list[str]
) -> None:
    manifests = AGENTS.replace("Help.}", "Help., day: 2024-10-21}")
    repository.write({"agents.yaml": manifests.replace(_PROMPT, f"{_PROMPT}{addition}\n")})
    assert sorted(list_reasons(repository)) == [*errors, "ValueAmbiguous"]


def test_status_of_an_exported_object_does_not_count(repository: Repository) -> None:
    repository.write(
        {"agents.yaml": AGENTS.replace("Key: token\n", f"Key: token\nstatus: {{all: {_MANY}}}\n")}
    )
    assert list_reasons(repository) == []


def test_oversized_old_object_is_reported_even_if_unused(repository: Repository) -> None:
    server = "---\napiVersion: kagent.dev/v1alpha1\nkind: ToolServer\nmetadata: {name: desk}\n"
    manifests = f"{OLD_AGENTS}{server}spec: {{description: {_OVERSIZED}}}\n"
    repository.write({"kagent-render.yaml": config(target="kagent/v0"), "agents.yaml": manifests})
    assert list_reasons(repository) == ["RevisionTooLarge"]


def test_caller_of_an_oversized_old_agent_keeps_its_lock(repository: Repository) -> None:
    caller = OLD_AGENTS.split("---\n")[1].replace("clerk", "boss").replace("[]", "[{agent: {name: clerk}}]")
    manifests = f"{OLD_AGENTS.replace('Help.', _OVERSIZED)}---\n{caller}"
    repository.write({"kagent-render.yaml": config(target="kagent/v0"), "agents.yaml": manifests})
    assert run("render", "--keep-going", cwd=repository.path).status == 1
    assert [path.name for path in (repository.path / "rendered/shop/agent").iterdir()] == ["boss"]
    assert "üüü" not in (repository.path / "rendered/shop/agent/boss/revision.lock.yaml").read_text()


def test_config_map_is_limited_only_by_the_values_of_one_that_is_used(repository: Repository) -> None:
    many_prompts = AGENTS.replace("Help.}", f"Help., one.md: {_HUGE}, two.md: {_HUGE}}}")
    dashboards = PROMPTS.replace("prompts", "dashboards").replace("Help.", _OVERSIZED)
    repository.write({"agents.yaml": f"{many_prompts}---\n{dashboards}"})
    assert list_reasons(repository) == []


def test_credential_is_found_at_the_end_of_the_longest_value(repository: Repository) -> None:
    prompt = "Help. " * (MAX_MANIFEST_LENGTH // 7) + "Send the header Bearer Zx81Kq0Pw7Lm3Nv5B9Rt2Yc6."
    manifests = OLD_AGENTS.replace("Help.", prompt)
    repository.write({"kagent-render.yaml": config(target="kagent/v0"), "agents.yaml": manifests})
    assert list_reasons(repository) == ["CredentialLiteral"]


def test_huge_text_that_no_agent_gets_is_accepted(repository: Repository) -> None:
    prompt = f"      promptTemplate: {{}}\n      systemPrompt: Help. {{{{/* {_HUGE} */}}}}\n"
    draft = "---\napiVersion: api.kagent.dev/v1alpha3\nkind: AgentTemplate\nmetadata: {name: draft}\n"
    draft += f"spec: {{modelConfig: {{name: model}}, systemPrompt: {_HUGE}}}\n"
    repository.write({"agents.yaml": AGENTS.replace(_PROMPT, prompt) + draft})
    assert list_reasons(repository) == ["TemplateUnused"]


@pytest.mark.parametrize(("padding", "is_quoted"), [("", True), (_HUGE, False)], ids=["small", "huge"])
def test_huge_file_is_not_quoted(repository: Repository, padding: str, *, is_quoted: bool) -> None:
    repository.write({"agents.yaml": AGENTS.replace("key: prompt.md", "key: other.md") + f"# {padding}\n"})
    errors = run("render", cwd=repository.path).err
    assert "ConfigMapKeyNotFound" in errors
    assert ("key: other.md" in errors) is is_quoted


def test_long_chain_of_sub_agents_is_refused_once(repository: Repository) -> None:
    def bind(number: int) -> str:
        return f"tools: [{{subAgent: {{name: next, description: Helps., templateRef: {{name: t{number}}}}}}}]"

    text = AGENTS.replace(_PROMPT, f"{_PROMPT}      {bind(0)}\n")
    for number in range(70):
        text += (
            f"---\napiVersion: api.kagent.dev/v1alpha3\nkind: AgentTemplate\nmetadata: {{name: t{number}}}\n"
        )
        tools = bind(number + 1) if number < 69 else ""
        text += f"spec: {{modelConfig: {{name: model}}, systemPrompt: Help., {tools}}}\n"
    repository.write({"agents.yaml": text})
    assert list_reasons(repository) == ["TreeTooLarge"]


@pytest.mark.parametrize(("calls", "errors"), [(MAX_CALL_DEPTH, 0), (MAX_CALL_DEPTH + 5, 1)])
def test_long_chain_of_old_agents_is_refused_once(repository: Repository, calls: int, errors: int) -> None:
    text, agent = OLD_AGENTS.replace("clerk", "a0"), OLD_AGENTS.split("---\n")[1]
    for number in range(calls):
        tools = f"[{{agent: {{name: a{number}}}}}]"
        text += "---\n" + agent.replace("clerk", f"a{number + 1}").replace("[]", tools)
    repository.write({"kagent-render.yaml": config(target="kagent/v0"), "agents.yaml": text})
    result = run("render", cwd=repository.path)
    assert (result.status, re.findall(r"error\[(\w+)", result.err)) == (errors, ["TreeTooLarge"] * errors)


@pytest.mark.parametrize("mebibytes", [[33], [26] * 4], ids=["one file", "all files"])
def test_oversized_local_skill_is_called_too_large(repository: Repository, mebibytes: list[int]) -> None:
    skills = "      skills: [{name: triage, source: {path: triage}}]\n"
    repository.write({"agents.yaml": AGENTS.replace(_PROMPT, _PROMPT + skills), "triage/SKILL.md": _SKILL})
    for number, size in enumerate(mebibytes):
        with (repository.path / f"triage/{number}.bin").open("wb") as file:
            file.truncate(size << 20)
    assert list_reasons(repository) == ["ArtifactTooLarge"]
    assert "archive" not in repository.run("render").out
    repository.write({"agents.yaml": AGENTS})
    assert "(ArtifactTooLarge)" in run("add-skill", "triage", cwd=repository.path).err


def test_error_about_an_added_skill_quotes_the_added_line(repository: Repository) -> None:
    repository.write({"triage/SKILL.md": _SKILL})
    (repository.path / "triage/noise.bin").write_bytes(random.Random(0).randbytes(6 << 20))
    git(repository.path, "add", "--all")
    errors = run("add-skill", "triage", cwd=repository.path).err
    assert re.search(r"RevisionTooLarge.*\n.*\n.*\n *\d+ \|.*name: triage", errors), errors
    assert (repository.path / "agents.yaml").read_text() == AGENTS


@pytest.mark.parametrize("command", ["check", "generate", "show", "graph", "diff"])
def test_reader_of_locked_output_says_why_it_waits_and_fails(
    repository: Repository, command: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    repository.render()
    repository.commit()
    monkeypatch.setattr(locking, "LOCK_TIMEOUT_SECONDS", 0)
    with disk.DiskOutput(repository.path, "rendered") as output, locking.lock_output(output, pytest.fail):
        result = run(command, cwd=repository.path)
    assert result.status == 2
    assert "`rendered` is locked" in result.err
    assert caplog.messages == ["waiting for another kagent-render to write `rendered`"]
