"""`diff DIRECTORY DIRECTORY` shows what really differs between two environments, and is never a gate."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.git_repositories import git
from tests.render.repository import OLD_AGENTS, Repository, config, patch
from tests.render.team import edit
from tests.render.tool_pins import PIN, TOOLS, add_namespace, create_project, share_pin, write_pin
from tests.render.v0_objects import manifest
from tests.running import Run, run
from tests.teams_example import AGENT, AGENTS, LAYOUTS, MODEL, OVERLAY, Teams, copy_example

pytestmark = pytest.mark.oracle

ENVIRONMENTS = ("./envs/production", "./envs/staging")


@pytest.fixture(params=LAYOUTS)
def repo(request: pytest.FixtureRequest, tmp_path: Path) -> Teams:
    return copy_example(tmp_path / "teams", request.param)


def compare(directory: Path, *args: str) -> Run:
    return run("diff", "--offline", *args, cwd=directory)


def list_pairs(result: Run) -> list[str]:
    return result.out.partition("\n\n")[0].splitlines()


def test_each_difference_is_shown_once(repo: Teams, snapshot: object) -> None:
    for team in ("billing", "support"):
        path = f"envs/staging/{team}/kustomization.yaml"
        repo.write({path: repo.read(path) | {"patches": [patch("model", "large")]}})
    repo.write({"teams/support/staging/prompt.md": "注文についての質問に答えてください。\n"})
    for environment, name in (("staging", "returns"), ("production", "legacy")):
        repo.write({f"teams/support/{environment}/more.yaml": AGENT.replace("helpdesk", name)})
        edit(
            repo.path / f"teams/support/{environment}/kustomization.yaml",
            "- ../base",
            "- ../base\n- more.yaml",
        )
    result = compare(repo.path, "--exit-code", *ENVIRONMENTS)
    assert (result.status, result.out) == (1, snapshot)
    result = compare(repo.path, "envs/production/billing", "envs/staging/billing")
    assert (result.status, list_pairs(result)) == (
        0,
        ["billing-production → billing-staging: 1 of 1 agent different"],
    )


def test_prompt_of_several_agents_is_shown_once(repo: Teams) -> None:
    repo.write({AGENTS: f"{MODEL}---\n{AGENT}---\n{AGENT.replace('helpdesk', 'returns')}"})
    repo.write({"teams/support/staging/prompt.md": "Apologize.\n"})
    result = compare(repo.path, *ENVIRONMENTS)
    assert (result.out.count("Apologize."), "2 of 2 agents different" in result.out) == (1, True)


def patch_agent(repo: Teams, environment: str, path: str, value: object) -> None:
    file = f"teams/support/{environment}/kustomization.yaml"
    operation = json.dumps([{"op": "add", "path": path, "value": value}])
    repo.write({file: repo.read(file) | {"patches": [{"target": {"name": "helpdesk"}, "patch": operation}]}})


def list_lines(repo: Teams, *options: str) -> list[str]:
    """Return the names of the lines that differ, and check that the exit code agrees with them."""
    result = compare(repo.path, "--exit-code", "--output=json", *options, *ENVIRONMENTS)
    names = [edit["field"] for edit in result.json["edits"]]
    assert result.status == result.json["differs"] == bool(names)
    return names


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
class TestIntendedDifferences:
    def test_excluded_line_leaves_the_others(self, repo: Teams) -> None:
        repo.write({OVERLAY: repo.read(OVERLAY) | {"patches": [patch("model", "large")]}})
        assert list_lines(repo, "--exclude=model") == []
        repo.write({"teams/support/staging/prompt.md": "Apologize.\n"})
        assert list_lines(repo, "--exclude=model") == ["systemPrompt"]

    @pytest.mark.parametrize(("environment", "expected"), [("production", []), ("staging", ["epoch"])])
    def test_only_an_unpromoted_epoch_differs(
        self, repo: Teams, environment: str, expected: list[str]
    ) -> None:
        patch_agent(repo, environment, "/metadata/annotations", {"render.kagent.dev/epoch": "1"})
        assert list_lines(repo) == expected

    @pytest.mark.parametrize(("text", "expected"), [("Greet.", []), ("Wave.", ["skills[greet].files"])])
    def test_skills_are_compared_by_content(self, repo: Teams, text: str, expected: list[str]) -> None:
        for environment, body in (("production", "Greet."), ("staging", text)):
            path = f"teams/support/{environment}/greet"
            repo.write({f"{path}/SKILL.md": f"---\nname: greet\ndescription: Greets.\n---\n{body}\n"})
            patch_agent(repo, environment, "/spec/skills", [{"name": "greet", "source": {"path": path}}])
        assert list_lines(repo) == expected


def test_environment_that_does_not_build_is_not_compared(repo: Teams) -> None:
    repo.write({OVERLAY: {"resources": ["deleted.yaml"]}})
    result = compare(repo.path, *ENVIRONMENTS)
    assert (result.status, result.out, "BuildFailed" in result.err) == (1, "", True)


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
@pytest.mark.parametrize(
    "args",
    [
        ("--fail-on=risk", "production", "staging"),
        ("--fail-on=risk", "./production", "./staging"),
        ("--exit-code", "production", "staging"),
        ("--exit-code", "production", "./staging"),
        ("--exit-code", "./production", "staging"),
        ("--output=markdown", "production", "staging"),
        ("--exclude=model", "HEAD"),
        ("--staged", "production", "staging"),
        ("--path=production", "production", "staging"),
        ("production", "production"),
        (".", "staging"),
        ("../teams/billing", "../teams/support"),
    ],
    ids=" ".join,
)
def test_directories_never_stand_in_for_branches(repo: Teams, args: tuple[str, ...]) -> None:
    result = compare(repo.path / "envs", *args)
    assert (result.status, "different" in result.out) == (2, False)


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
@pytest.mark.parametrize("args", [("envs/production", "envs/typo"), ("./envs/typo", "./envs/staging")])
def test_mistyped_environment_is_named(repo: Teams, args: tuple[str, ...]) -> None:
    result = compare(repo.path, *args)
    assert (result.status, "envs/typo`" in result.err, "git fetch" in result.err) == (2, True, False)


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
@pytest.mark.parametrize("end", ["...HEAD", "..HEAD", "...envs/base"])
def test_range_of_branches_is_no_mistyped_environment(repo: Teams, end: str) -> None:
    git(repo.path, "branch", "envs/base")
    assert compare(repo.path, f"envs/base{end}", "./envs/production").status == 0


@pytest.mark.parametrize("repo", LAYOUTS[:1], indirect=True)
def test_branches_win_over_directories(repo: Teams) -> None:
    git(repo.path, "branch", "production")
    repo.write({"teams/billing/base/prompt.md": "Apologize.\n"})
    repo.render()
    repo.commit()
    git(repo.path, "branch", "staging")
    result = compare(repo.path / "envs", "production", "staging")
    assert ("+Apologize." in result.out, "agent different" in result.out) == (True, False)


def write_v0(root: Path, environment: str, agents: dict[str, str], **spec: Any) -> None:
    """Write a project with one file, in which each namespace has an agent of the given name."""
    texts = [
        OLD_AGENTS.replace("metadata: {", f"metadata: {{namespace: {namespace}, ").replace("clerk", name)
        for namespace, name in agents.items()
    ]
    settings = config(target="kagent/v0", **spec)
    Repository(root / environment).write({"kagent-render.yaml": settings, "all.yaml": "---\n".join(texts)})


@pytest.mark.parametrize(
    ("before", "after", "pairs"),
    [
        ({"a": "x", "b": "x"}, {"b": "x", "a": "x"}, ["a → a: 0", "b → b: 0"]),
        (
            {"a-prod": "x", "b-prod": "x"},
            {"a-test": "x", "b-test": "x"},
            ["a-prod → a-test: 0", "b-prod → b-test: 0"],
        ),
        ({"a": "x", "b": "z"}, {"c": "z", "d": "x"}, ["b → c: 0", "a → d: 0"]),
        ({"a": "x"}, {"b": "z"}, ["a → b: 2"]),
        ({"a": "x", "b": "x"}, {"c": "x"}, ["(none) → c: 1", "a → (none): 1", "b → (none): 1"]),
    ],
    ids=["same names", "names of the environments", "same agents", "only one", "no evidence"],
)
def test_namespaces_are_paired_on_evidence(
    tmp_path: Path, before: dict[str, str], after: dict[str, str], pairs: list[str]
) -> None:
    write_v0(tmp_path, "prod", before)
    write_v0(tmp_path, "test", after)
    assert [line.partition(" of ")[0] for line in list_pairs(compare(tmp_path, "prod", "test"))] == pairs


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_servers_and_secrets_do_not_differ_because_of_their_namespace(tmp_path: Path, target: str) -> None:
    create_project(tmp_path, target)
    add_namespace(tmp_path, "shop")
    share_pin(tmp_path)
    result = compare(tmp_path, "--exit-code", "./agents", "./shop")
    assert (result.status, list_pairs(result)) == (0, ["agent-team → shop: 0 of 1 agent different"]), result


def test_references_of_kagent_0_do_not_differ_because_of_their_namespace(tmp_path: Path) -> None:
    for namespace in ("prod", "test"):
        spec = {"deployment": {"image": "tools", "port": 3000}, "transportType": "stdio"}
        server = manifest("MCPServer", f"{namespace}/local", "kagent.dev/v1alpha1", spec=spec)
        reference = {"kind": "MCPServer", "name": "local", "namespace": namespace, "toolNames": ["get"]}
        agents = OLD_AGENTS.replace("tools: []", f"tools: [{{type: McpServer, mcpServer: {reference}}}]")
        settings = config(target="kagent/v0", namespace=namespace)
        files = {"kagent-render.yaml": settings, "server.yaml": server, "agents.yaml": agents}
        Repository(tmp_path / namespace).write(files)
        # The environments are equal only if the shared pin reaches the agent as its own would.
        write_pin(tmp_path / namespace, *TOOLS)
        pin = tmp_path / namespace / PIN
        pin.rename(pin.with_stem("local"))
        pin.parent.rename(pin.parent.with_name("_shared" if namespace == "test" else namespace))
    result = compare(tmp_path, "--exit-code", "./prod", "./test")
    assert (result.status, list_pairs(result)) == (0, ["prod → test: 0 of 1 agent different"]), result
