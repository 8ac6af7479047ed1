"""A review has one block for each edited object, and one fact on each line."""

from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.git_repositories import commit_all, git
from tests.review.access.objects import ADMIN, agent, manifest, model, uses
from tests.review.access.scenarios import GAINS, env, files, hosted, kmcp, pod, project, tools
from tests.review.access.verdicts import review
from tests.review.inventory.repository import Repository
from tests.running import run


def read_blocks(repo: Repository, *options: str) -> str:
    return run("diff", "--offline", *options, cwd=repo.path).out.rpartition("HEAD (")[0]


def test_each_edit_and_each_ability_has_a_line(repo: Repository, snapshot: SnapshotAssertion) -> None:
    edit = tools("k8s_apply_manifest k8s_execute_command") | files(roles=ADMIN) | pod(env=env(TZ="UTC"))
    review(repo, files(other=agent(uses("k8s_get_resources"), name="analyst")), edit)
    assert read_blocks(repo) == snapshot


def test_switch_to_a_new_model_edits_neither_model(repo: Repository, snapshot: SnapshotAssertion) -> None:
    other, medic = model(model="large"), agent(uses("k8s_get_resources"))
    other["metadata"]["name"] = medic["spec"]["declarative"]["modelConfig"] = "other"
    review(repo, {}, files(other=other, agent=medic))
    assert read_blocks(repo) == snapshot


def test_only_the_risky_variable_is_marked(repo: Repository) -> None:
    review(repo, kmcp(image="a:1"), kmcp(image="a:1", env={"LOG_LEVEL": "debug", "MODE": "write"}))
    marked = [line for line in read_blocks(repo).splitlines() if line.startswith("  !")]
    assert marked == ["  ! + deployment.env.MODE: write  [workload]"]


def test_new_object_folds_only_unmarked_fields(repo: Repository) -> None:
    variables = {f"OTEL_{letter}": "1" for letter in "ABCDEFGH"} | {"ZONE": "all"}
    review(repo, {}, kmcp(image="a:1", env=variables))
    shown = read_blocks(repo)
    assert ("ZONE" in shown, "OTEL_H" in shown, "OTEL_H" in read_blocks(repo, "-v")) == (True, False, True)


def test_short_comment_keeps_the_risk_and_says_what_it_lacks(repo: Repository) -> None:
    harmless = files(a=[agent(name=f"a{number}") for number in range(30)])
    review(repo, {}, harmless | files(roles=ADMIN))
    comment = run("diff", "-o", "markdown", "--max-size", "2000", cwd=repo.path).out
    assert len(comment) <= 2_000
    for words in (
        "1 risky edit",
        "+ roleRef.name: cluster-admin",
        "can now read Secrets",
        "left out (0 risky)",
    ):
        assert words in comment


def test_config_map_hides_the_credential_that_a_header_reads(repo: Repository) -> None:
    source = {"type": "ConfigMap", "name": "texts", "key": "a"}
    server = hosted(headersFrom=[{"name": "X-Password", "valueFrom": source}])
    review(
        repo, {}, server | files(texts=manifest("ConfigMap", "ops/texts", data={"a": "tulip7", "b": "rose"}))
    )
    for output in ("text", "markdown", "html", "json"):
        shown = run("diff", "-v", "-o", output, cwd=repo.path).out
        assert ("tulip7" in shown, "rose" in shown) == (False, True)


def test_setting_that_changes_no_agent_has_a_block(repo: Repository) -> None:
    assert review(repo, project(), project(kubeVersion="1.35"))["agents"] == []
    assert "~ RenderConfig (kagent-render.yaml:2)\n    + kubeVersion: 1.35\n" in read_blocks(repo)


def test_agent_is_labeled_by_its_own_project(tmp_path: Path) -> None:
    git(tmp_path, "init")
    for name, namespace in (("production", "shop"), ("staging", "shop"), ("lab", "lab")):
        run("init", name, "-n", namespace, cwd=tmp_path)
    commit_all(tmp_path, "start")
    for file in tmp_path.glob("lab/agents/*.yaml"):
        file.write_text(file.read_text().replace("  model: ", "  model: new-"))
    assert "affects lab/assistant in lab\n" in run("diff", "--offline", "--path", "lab", cwd=tmp_path).out
    for command in (["show", "-o", "markdown"], ["graph", "-o", "dot"]):
        assert "staging" not in run(*command, "--offline", cwd=tmp_path / "lab").out


@pytest.mark.parametrize(
    ("rule", "name", "words"),
    [
        ("ability", "binding that was left out", "resources: "),
        ("ability", "clusters exchange directories", "~ path: "),
        ("exposure", "trusted proxy removed", "- Deployment "),
        ("exposure", "ALB made public", "internet-facing"),
        ("exposure", "route of a removed environment", "~ file: envs/dev/route.yaml → envs/prod/route.yaml"),
        ("exposure", "login limited to one rule of its route", "sectionName"),
        ("exposure", "mesh policy moved to other Pods", "~ selector."),
    ],
)
def test_indirect_cause_of_a_risk_is_shown(repo: Repository, rule: str, name: str, words: str) -> None:
    review(repo, *GAINS[rule][name])
    assert words in read_blocks(repo)


def test_unrelated_edit_does_not_separate_a_risk_from_its_cause(repo: Repository) -> None:
    other, medic = model(openAI={"baseUrl": "https://llm.example.com"}), agent(uses("k8s_get_resources"))
    other["metadata"]["name"] = medic["spec"]["declarative"]["modelConfig"] = "other"
    review(repo, files(other=other), files(agent=medic) | pod(env=env(TZ="UTC")))
    assert "~ modelConfig: chat → other\n  ! " in read_blocks(repo)


def test_accepted_warning_has_a_line(repo: Repository) -> None:
    entry = {"reason": "CredentialLiteral", "object": "Harness/ops/plain", "why": "It is public."}
    review(repo, project(), project(accept=[entry]))
    assert "+ accept[]: {object: Harness/ops/plain, reason: CredentialLiteral" in read_blocks(repo)
