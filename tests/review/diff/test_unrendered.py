"""A typo or a forgotten `render` is one finding, and invents no ability."""

from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.review.diff.fleet import Fleet, agent
from tests.running import copy_example

pytestmark = pytest.mark.oracle


@pytest.mark.long
@pytest.mark.parametrize(
    ("path", "old", "new"),
    [
        ("base/all.yaml", "workerPoolRef", "workerPoolRf"),
        ("base/all.yaml", "tools:\n      - mcp", "tool:\n      - mcp"),
        ("base/all.yaml", "harnessRef", "harnesRef"),
        ("base/all.yaml", "    name: runtime", "    name: runtim"),
        ("base/all.yaml", "        name: model", "        name: modl"),
        ("base/all.yaml", "kind: Harness", "kind: Harnes"),
        ("base/all.yaml", "kind: Agent", "kind: Agnet"),
        ("base/all.yaml", "headersFrom", "headerFrom"),
        ("base/all.yaml", "model: small", "model: [small"),
        ("base/kustomization.yaml", "all.yaml", "al.yaml"),
        ("prod/kustomization.yaml", "../base", "../bse"),
        ("prod/kustomization.yaml", "resources", "resorces"),
        ("prod/kustomization.yaml", "../base]", "../base"),
        ("prod/kagent-render.yaml", "target", "targt"),
    ],
)
def test_typo_is_one_finding(fleet: Fleet, path: str, old: str, new: str) -> None:
    fleet.replace(old, new, path)
    review = fleet.run("diff")
    (finding,) = review.json["risks"]
    assert (review.status > 0, finding["rule"]) == (True, "unreviewed")
    assert any(error["message"] in finding["message"] for error in review.errors)
    assert [entry["changes"] for entry in review.json["agents"] if entry["change"]] == []
    assert review.json["unreviewed"] == []
    assert "untouched" not in fleet.print("diff").out


def test_error_is_printed_once(fleet: Fleet) -> None:
    fleet.replace("workerPoolRef", "workerPoolRf")
    comment = fleet.print("diff", "-o", "markdown")
    assert fleet.print("show").err.count("error[") == 1
    assert (comment.err.count("error["), comment.out.count("workerPoolRf"), comment.out.count("⚠")) == (
        1,
        1,
        1,
    )


@pytest.mark.parametrize("field", ["workload", "systemPrompt"])
def test_show_knows_nothing_of_an_agent_that_does_not_compile(tmp_path: Path, field: str) -> None:
    project = Fleet(copy_example(tmp_path / "project"))
    git(project.path, "init", "--quiet")
    for path in (project.path / "agents").glob("*.yaml"):
        path.write_text(path.read_text().replace(field, field[:-1]))
    shown = project.run("show").json
    assert {tuple(found["ability"] for found in entry["abilities"]) for entry in shown["agents"]} == {
        ("unknown",)
    }
    assert shown["installations"][0]["shells"] == []
    assert "none found" not in project.print("show").out + project.print("show", "-v").out


def test_gain_cannot_hide_behind_a_typo(fleet: Fleet) -> None:
    fleet.replace("workerPoolRef", "workerPoolRf")
    fleet.commit()
    fleet.replace("requireApproval: true", "requireApproval: false")
    assert fleet.run("diff").json["risky"]
    fleet.commit()
    fleet.replace("workerPoolRf", "workerPoolRef")
    fleet.render_all()
    assert "ability" in [finding["rule"] for finding in fleet.run("diff").json["risks"]]


@pytest.mark.parametrize(
    ("old", "new"), [("workerPoolRef", "workerPoolRf"), ("        name: model", "        name: modl")]
)
def test_reverting_a_typo_is_no_risk(fleet: Fleet, old: str, new: str) -> None:
    fleet.replace(old, new)
    fleet.commit()
    fleet.replace(new, old)
    review = fleet.print("diff", "--fail-on", "risk")
    assert (review.status, "can now" in review.out, "settings change" in review.out) == (0, False, False)


@pytest.mark.parametrize("via_invalid_config", [False, True])
def test_rendered_gain_cannot_hide_behind_a_typo(fleet: Fleet, via_invalid_config: bool) -> None:
    fleet.patch("prod", "Agent/billing", "/spec/template/inline/tools/0/mcp/requireApproval", False)
    fleet.render_all()
    if via_invalid_config:
        fleet.replace("target", "targt", "prod/kagent-render.yaml")
        fleet.commit()
        fleet.replace("targt", "target", "prod/kagent-render.yaml")
    fleet.replace("workerPoolRef", "workerPoolRf")
    _typo, output = fleet.run("diff").json["risks"]
    assert (output["rule"], "shop-prod/billing" in output["agents"]) == ("unreviewed", True)
    assert "shop-dev/billing" not in output["agents"]
    assert "revert the output" in fleet.print("diff", "-o", "markdown").out


def test_late_render_shows_what_it_deploys(fleet: Fleet) -> None:
    fleet.replace("small", "large")
    fleet.commit()
    fleet.render_all()
    assert fleet.print("diff").out.count("small → large") == 1


def test_stale_output_is_one_finding(fleet: Fleet) -> None:
    fleet.replace("Help with", "Assist with")
    fleet.add("prod", agent("extra"))
    (finding,) = fleet.run("diff").json["risks"]
    assert "`kagent-render render`" in finding["message"]
    assert fleet.print("diff").out.count("kagent-render render") == 1


def test_stale_output_does_not_hide_a_gain(fleet: Fleet) -> None:
    fleet.replace("requireApproval: true", "requireApproval: false")
    assert {finding["rule"] for finding in fleet.run("diff").json["risks"]} == {"unreviewed", "ability"}


def test_show_has_no_table_of_question_marks(fleet: Fleet) -> None:
    shown = " ".join(fleet.print("show", "prod").out.split())
    assert "?" not in shown
    assert "unknown for shop-prod/billing: pin the tools" in shown


def test_deleted_output_of_an_agent_is_a_finding(fleet: Fleet) -> None:
    git(fleet.path, "rm", "-r", "--quiet", "prod/rendered")
    assert [finding["rule"] for finding in fleet.run("diff").json["risks"]] == ["unreviewed"]
