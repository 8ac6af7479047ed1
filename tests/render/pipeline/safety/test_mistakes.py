"""A mistake that is still visible in a file never silently removes an agent or a protection."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from kagent_render import Options, Project
from tests.git_repositories import commit_all, git
from tests.render.agentplugin.platform import OPERATOR_CONFIG, PLATFORM_AGENT, plugin
from tests.render.repository import Repository, config
from tests.render.team import MEMBER, edit
from tests.render.v0_objects import agent, model, remote, to_yaml, uses
from tests.running import run, tree
from tests.sample_manifests import format_manifest

V1 = "api.kagent.dev/v1alpha3"
SPEC = "{harnessRef: {name: runtime}, template: {ref: {name: helper}}}"
EXTRA = format_manifest(V1, "Agent", "extra", SPEC)


def list_errors(directory: Path, *arguments: str) -> list[tuple[str, str, int]]:
    errors = run(*arguments, "--offline", "-o", "json", cwd=directory).errors
    return [(error["reason"], error["source"]["path"], error["source"]["line"]) for error in errors]


@pytest.fixture
def project(committed: Path) -> Path:
    (committed / "extra.yaml").write_text(EXTRA)
    assert list_errors(committed, "render", "--strict") == []
    commit_all(committed)
    return committed


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [
        ("kind: Agent\n", "", 1),
        ("kind:", "Kind:", 2),
        ("kind: Agent", "kind: Assistant", 2),
        ("kind: Agent", "kind: ModelConfig", 2),
        ("apiVersion", "apiversion", 1),
        ("kagent.dev", "kagnet.dev", 1),
        ("api.kagent", "Api.kagent", 1),
        ("api.kagent", "kagent", 1),
        ("/v1alpha3", "", 1),
        (f"apiVersion: {V1}\nkind: Agent\n", "", 1),
        ("kagent.dev/v1alpha3\n", "kagnet.dev/v1alpha3\n  ", 2),
    ],
)
def test_damaged_manifest_keeps_its_agent(project: Path, old: str, new: str, line: int) -> None:
    before = tree(project / "rendered")
    edit(project / "extra.yaml", old, new)
    assert [error[1:] for error in list_errors(project, "render", "--keep-going")] == [("extra.yaml", line)]
    assert tree(project / "rendered") == before


@pytest.mark.parametrize("is_rendered", [True, False])
def test_damaged_platform_agent_is_an_error(tmp_path: Path, is_rendered: bool) -> None:
    repo = Repository(tmp_path)
    repo.write(
        {"kagent-render.yaml": OPERATOR_CONFIG, "a.yaml": plugin("kept"), "agent.yaml": PLATFORM_AGENT}
    )
    if is_rendered:
        repo.render()
    edit(tmp_path / "agent.yaml", "kubeagents.x-k8s.io", "example.com")
    assert repo.findings() == [("InvalidSpec", "agent.yaml")]


@pytest.mark.parametrize("kind", ["Assistant", "Agent"])
def test_platform_agent_of_another_kind_is_kept(tmp_path: Path, kind: str) -> None:
    repo, damaged = Repository(tmp_path), PLATFORM_AGENT.replace("PlatformAgent", kind)
    repo.write({"kagent-render.yaml": OPERATOR_CONFIG, "a.yaml": plugin("kept"), "b.yaml": PLATFORM_AGENT})
    repo.write({"unrelated.yaml": damaged.replace("platform-agent", "other")})
    repo.render()
    before = tree(tmp_path / "rendered")
    repo.write({"b.yaml": damaged})
    assert list_errors(tmp_path, "render", "--keep-going") == [("InvalidSpec", "b.yaml", 2)]
    assert tree(tmp_path / "rendered") == before


@pytest.mark.parametrize(
    ("version", "spec"), [("v1alpha1", "{systemMessage: Hi.}"), ("v1alpha2", "{declarative: {tools: []}}")]
)
def test_damaged_agent_with_the_default_model_is_kept(tmp_path: Path, version: str, spec: str) -> None:
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": config(target="kagent/v0"), "other.yaml": agent(name="other")})
    repo.write({"a.yaml": format_manifest(f"kagent.dev/{version}", "Agent", "brief", spec)})
    repo.render()
    edit(tmp_path / "a.yaml", "kagent.dev", "kagnet.dev")
    assert list_errors(tmp_path, "render") == [("InvalidSpec", "a.yaml", 1)]


@pytest.mark.oracle
def test_damaged_plugin_that_a_patch_completes_is_kept(tmp_path: Path) -> None:
    repo, base = Repository(tmp_path), yaml.safe_load(plugin("pager"))
    patch = yaml.safe_dump([{"op": "add", "path": "/spec/agentRef", "value": base["spec"].pop("agentRef")}])
    overlay = {
        "resources": ["b.yaml", "a.yaml"],
        "patches": [{"target": {"kind": "AgentPlugin"}, "patch": patch}],
    }
    repo.write({"kagent-render.yaml": OPERATOR_CONFIG, "app/kustomization.yaml": overlay})
    repo.write({"app/a.yaml": plugin("kept"), "app/b.yaml": base})
    repo.render()
    edit(tmp_path / "app/b.yaml", "AgentPlugin", "Extension")
    assert repo.findings() == [("InvalidSpec", "app/b.yaml")]


def test_damaged_harness_is_named(team: Path) -> None:
    edit(team / "harness.yaml", "kagent.dev", "kagnet.dev")
    assert ("InvalidSpec", "harness.yaml") in Repository(team).findings()


def test_template_that_is_called_an_agent_is_reported_at_its_kind(tmp_path: Path) -> None:
    run("init", cwd=tmp_path)
    assert list_errors(tmp_path, "render") == []
    edit(tmp_path / "agents/assistant.yaml", "kind: AgentTemplate", "kind: Agent")
    errors = Repository(tmp_path).run("render").errors
    assert [(error["reason"], error["field"]) for error in errors] == [("InvalidSpec", "kind")]


def test_hook_and_output_branch_keep_the_agent_too(project: Path) -> None:
    git(project, "config", "user.name", "Test")
    git(project, "config", "user.email", "test@example.com")
    assert list_errors(project, "commit", "--branch", "deploy") == []
    edit(project / "extra.yaml", "kagent.dev", "kagnet.dev")
    git(project, "add", ".")
    assert list_errors(project, "render", "--staged") == [("InvalidSpec", "extra.yaml", 1)]
    git(project, "rm", "-r", "rendered")
    commit_all(project)
    assert list_errors(project, "commit", "--branch", "deploy") == [("InvalidSpec", "extra.yaml", 1)]
    git(project, "cat-file", "-e", "deploy:rendered/team/runtime/extra")


@pytest.mark.parametrize(
    "namesake",
    [
        format_manifest("v1", "Service", "extra", "{ports: [{port: 80}]}"),
        format_manifest("v1", "ConfigMap", "extra", "null"),
        format_manifest("apps/v1", "Deployment", "extra", "{template: {}}"),
        format_manifest("agent.kagenti.dev/v1alpha1", "Agent", "extra", "{replicas: 1}"),
        format_manifest(V1, "ScheduledRun", "extra", "{schedule: '@daily'}"),
        MEMBER.format("extra").partition("---\n")[2],
    ],
    ids=range(6),
)
def test_namesake_does_not_prevent_a_removal(project: Path, namesake: str) -> None:
    (project / "extra.yaml").write_text(namesake)
    result = run("render", "--offline", cwd=project)
    assert (result.status, "removed team/extra" in result.err) == (0, True)


@pytest.mark.parametrize(
    ("kind", "name", "subject"),
    [
        ("Agent", "extra", "`team/extra`"),
        ("Harness", "runtime", "the agents of Harness `team/runtime`"),
    ],
    ids=["Agent", "Harness"],
)
def test_invalid_namesake_is_an_error_only_once_the_manifest_is_gone(
    project: Path, kind: str, name: str, subject: str
) -> None:
    repo = Repository(project)
    repo.write({"draft.yaml": f"kind: {kind}\nname: {name}\nspec: ["})
    assert repo.findings() == []
    repo.write({"extra.yaml": None, "harness.yaml": None})
    (error,) = [error for error in repo.run("render").errors if error["reason"] == "YAMLInvalid"]
    assert error["source"]["path"] == "draft.yaml"
    assert error["message"].startswith(f"{subject} would be removed")


@pytest.mark.parametrize(
    ("source", "expected"),
    [(PLATFORM_AGENT, [("YAMLInvalid", "b.yaml")]), ("", [])],
    ids=["ours", "installed elsewhere"],
)
def test_invalid_platform_agent_is_an_error_only_if_the_project_had_it(
    tmp_path: Path, source: str, expected: list[tuple[str, str]]
) -> None:
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": OPERATOR_CONFIG, "a.yaml": plugin("kept"), "b.yaml": source})
    repo.render()
    repo.write({"b.yaml": "kind: PlatformAgent\nname: platform-agent\nspec: ["})
    assert repo.findings() == expected


def test_list_without_its_kind_keeps_its_agents(project: Path) -> None:
    (project / "extra.yaml").write_text(
        yaml.safe_dump({"apiVersion": "v1", "items": [yaml.safe_load(EXTRA)]})
    )
    assert list_errors(project, "render") == [("InvalidSpec", "extra.yaml", 1)]


@pytest.mark.oracle
@pytest.mark.parametrize("tool", ["kustomize", "helm"])
def test_damage_is_found_if_a_build_renames_the_agent(tmp_path: Path, tool: str) -> None:
    repo, path = Repository(tmp_path), "app/templates/agent.yaml"
    repo.write({"kagent-render.yaml": config(target="kagent/v0"), "other.yaml": agent(name="other")})
    if tool == "helm":
        settings = config(target="kagent/v0", entrypoints=[{"helm": {"chart": "app"}}])
        chart = {"apiVersion": "v2", "name": "app", "version": "1.0.0"}
        repo.write(
            {"kagent-render.yaml": settings, "app/Chart.yaml": chart, path: agent(name="{{ .Chart.Name }}")}
        )
    else:
        overlay = {"namePrefix": "prod-", "namespace": "prod", "resources": ["templates/agent.yaml"]}
        repo.write({"app/kustomization.yaml": overlay, path: agent()})
    repo.render()
    edit(tmp_path / path, "kagent.dev", "kagnet.dev")
    assert repo.findings() == [("InvalidSpec", path)]


def test_plugin_is_kept_if_damaged_and_named_if_removed(tmp_path: Path) -> None:
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": OPERATOR_CONFIG, "a.yaml": plugin("kept"), "b.yaml": plugin("pager")})
    repo.render()
    before = tree(tmp_path / "rendered")
    edit(tmp_path / "b.yaml", "kubeagents.x-k8s.io", "example.com")
    assert list_errors(tmp_path, "render", "--keep-going") == [("InvalidSpec", "b.yaml", 1)]
    assert tree(tmp_path / "rendered") == before
    repo.write({"b.yaml": None})
    assert re.findall(r"removed AgentPlugin \S+/(\w+)", run("render", "--offline", cwd=tmp_path).err) == [
        "pager"
    ]


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        ("/dedicated", "/isolated", "UnknownField"),
        ("render.kagent.dev/", "", "UnknownField"),
        ("render.kagent.dev/", "render.kagnet.io/", "UnknownField"),
        ("render.kagent.dev/", "api.kagent.dev/", "UnknownField"),
        ("render.kagent.dev/", "kagent-render/", "UnknownField"),
        ("  annotations:\n", "", "UnknownField"),
        ("dedicated: critic", "dedicated:critic", "InvalidSpec"),
        ("dedicated: critic", "dedicated:", "InvalidSpec"),
        ("[find, open]", "[]", "ToolListEmpty"),
        ("[find, open]", "", "ToolListEmpty"),
        ("      tools: [find, open]\n", "", None),
        ("render.kagent.dev/", "example.com/", None),
    ],
)
def test_lost_protection_is_reported(team: Path, old: str, new: str, reason: str | None) -> None:
    edit(team / "lead.yaml", old, new)
    assert [error[0] for error in list_errors(team, "render", "--strict")] == ([reason] if reason else [])


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        ("requireApproval", "requiresApproval", "UnknownField"),
        ("        - find\n", "", "ToolListEmpty"),
    ],
)
def test_mistake_in_a_v0_agent_is_a_warning(tmp_path: Path, old: str, new: str, reason: str) -> None:
    repo = Repository(tmp_path)
    objects = to_yaml([agent(uses("find"), stream=True), model(), remote()])
    repo.write({"kagent-render.yaml": config(target="kagent/v0"), "all.yaml": objects})
    assert repo.findings("warning") == []
    edit(tmp_path / "all.yaml", old, new)
    assert repo.findings("warning") == [(reason, "all.yaml")]


def _mistype(line: str) -> Iterator[str]:
    """Yield the versions of a line that have one visible mistake."""
    yield f"  {line}"
    yield line.removeprefix("  ")
    yield line.replace(": ", ":", 1)
    yield re.sub(r"\w(\w:)", r"\1", line, count=1)
    yield re.sub(r"[a-z]", lambda letter: letter[0].upper(), line, count=1)
    yield line.replace("kagent", "kagnet")
    if line.startswith(("apiVersion:", "kind:")):
        yield from ("", line[:-1], line.lower())


def _plan_protections(directory: Path) -> object:
    """Return the sandboxes and tools of each agent, or None if `render --strict` would fail."""
    (project,) = Project.discover(directory)
    plan = project.plan(Options(offline=True, strict=True))
    if not plan.report.ok:
        return None
    locks = [result.lock.spec for result in plan.report.agents if result.lock]
    return [(list(lock["sandboxes"]), lock["agents"]["/"].get("tools")) for lock in locks]


def test_no_mistyped_line_silently_loses_anything(project: Path) -> None:
    expected, file = _plan_protections(project), project / "lead.yaml"
    assert expected
    lines = file.read_text().splitlines()
    for index, line in enumerate(lines):
        for mistyped in set(_mistype(line)) - {line}:
            file.write_text("\n".join([*lines[:index], mistyped, *lines[index + 1 :]]))
            assert _plan_protections(project) in (None, expected), mistyped
