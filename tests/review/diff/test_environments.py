"""A review names each agent once and every environment, and says each edit once."""

import shutil
from pathlib import Path
from unittest.mock import patch

import pytest
from kagent_review.access import project_settings
from kagent_review.access.hidden import list_hidden_runs
from kagent_review.diff import compiled

from kagent_render.review.skill_files import compare_skill_files
from tests.review.access.objects import manifest
from tests.review.cli.review_repository import cache_skill
from tests.review.diff.fleet import AGENTS, ENVIRONMENTS, SKILL, V1, Fleet, agent, server, uses
from tests.review.inventory.repository import config

pytestmark = pytest.mark.oracle

_TOOLS = "/spec/template/inline/tools"


def review(fleet: Fleet) -> str:
    """Render, and return the comment without its list of revisions and its footer."""
    fleet.render_all()
    return fleet.print("diff", "-o", "markdown").out.partition("<details><summary>Revisions")[0]


@pytest.mark.parametrize("namespace", ["shop", "shop-{}"])
def test_shared_edit_names_each_agent_once_and_every_environment(tmp_path: Path, namespace: str) -> None:
    fleet = Fleet.create(tmp_path / "fleet", namespace)
    fleet.replace("Help with", "Assist with")
    comment = review(fleet)
    assert "5 agents in dev, staging, prod" in comment
    assert {comment.count(word) for word in (*AGENTS, "Assist")} == {1}
    revisions = [
        digest for entry in fleet.run("diff").json["agents"] for digest in entry["revision"].values()
    ]
    assert len(revisions) == 30
    for output in ("text", "markdown", "html"):
        shown = fleet.print("diff", "-o", output).out
        assert all(digest.removeprefix("sha256:")[:12] in shown for digest in revisions)


def test_different_edits_stay_with_their_environments(fleet: Fleet) -> None:
    fleet.patch("dev", "ModelConfig/model", "/spec/apiKeySecret", "sandbox-key")
    fleet.patch("staging", "ModelConfig/model", "/spec/openAI", {"baseUrl": "https://proxy.example.com"})
    _, dev, staging = review(fleet).split("**Changed ")
    assert ("sandbox-key" in dev, "proxy" in dev, "in dev" in dev) == (True, False, True)
    assert ("sandbox-key" in staging, "proxy" in staging, "in staging" in staging) == (False, True, True)
    assert "no agent changes in prod" in fleet.print("diff").out


def test_new_agent_is_one_agent(fleet: Fleet) -> None:
    fleet.add("base", agent("extra"))
    comment = review(fleet)
    assert ("1 new agent" in comment, comment.count("**New Agent")) == (True, 1)
    assert "extra in dev, staging, prod" in comment


def test_new_server_is_one_block(fleet: Fleet) -> None:
    fleet.add("base", server("desk"))
    for environment in ENVIRONMENTS:
        fleet.patch(environment, "Agent/clerk", _TOOLS, [uses("desk", "create_ticket", "search")])
    comment = review(fleet)
    assert (comment.count("**New RemoteMCPServer"), comment.count("can now call")) == (1, 1)


def test_prompt_of_an_agent_that_is_also_a_sub_agent_is_shown_once(fleet: Fleet) -> None:
    template = manifest(
        "AgentTemplate", "helper", V1, spec={"modelConfig": {"name": "model"}, "systemPrompt": "Look."}
    )
    own = manifest(
        "Agent",
        "helper",
        V1,
        spec={"harnessRef": {"name": "runtime"}, "template": {"ref": {"name": "helper"}}},
    )
    binding = {"subAgent": {"name": "scout", "description": "Looks.", "templateRef": {"name": "helper"}}}
    fleet.add("base", template, own, agent("lead", tools=[binding]))
    fleet.render_all()
    fleet.commit()
    fleet.replace("Look.", "Search.", "base/extra.yaml")
    assert review(fleet).count("Search.") == 1


def test_log_level_does_not_lead_the_risk_beside_it(fleet: Fleet) -> None:
    fleet.replace("info", "debug")
    fleet.replace("s3://snapshots", "s3://other")
    (risk,) = (line for line in review(fleet).splitlines() if "⚠" in line)
    assert ("s3://other" in risk, "LOG_LEVEL" in risk) == (True, False)


def test_shared_skill_is_examined_once(fleet: Fleet) -> None:
    cache_skill("c5" * 20, SKILL)
    source = {"git": {"url": "https://git.example.com/skills.git", "commit": "c5" * 20}}
    fleet.patch("prod", "Agent/.*", "/spec/template/inline/skills", [{"name": "refunds", "source": source}])
    with (
        patch.object(compiled, "compare_skill_files", wraps=compare_skill_files) as compare,
        patch.object(project_settings, "list_hidden_runs", wraps=list_hidden_runs) as search,
    ):
        assert review(fleet).count("14 days") == 1
    assert (compare.call_count, search.call_count) == (1, 1)


def test_staging_does_not_excuse_production_in_the_same_cluster(fleet: Fleet) -> None:
    image = f"other.example/runtime@sha256:{'2' * 64}"
    fleet.patch("staging", "Harness/runtime", "/spec/workload/image", image)
    fleet.render_all()
    fleet.commit()
    fleet.patch("prod", "Harness/runtime", "/spec/workload/image", image)
    fleet.render_all()
    (finding,) = fleet.run("diff").json["risks"]
    assert (finding["rule"], finding["agents"]) == ("workload", [f"shop-prod/{name}" for name in AGENTS])


@pytest.mark.parametrize("layout", ["projects", "namespaces", "moved", "staging deleted"])
def test_staging_does_not_excuse_agents_of_other_names(fleet: Fleet, layout: str) -> None:
    image = f"other.example/runtime@sha256:{'2' * 64}"
    for name in ENVIRONMENTS:
        if layout == "namespaces":
            shutil.rmtree(fleet.path / name / "rendered")
            (fleet.path / name / "kagent-render.yaml").unlink()
        else:
            shutil.copytree(fleet.path / "base", fleet.path / name / "own")
            fleet.replace("../base", "own", f"{name}/kustomization.yaml")
        suffix = manifest("SuffixTransformer", "suffix", "builtin", suffix=f"-{name}")
        suffix["fieldSpecs"] = [{"kind": "Agent", "path": "metadata/name"}]
        fleet.write({f"{name}/suffix.yaml": suffix})
        fleet.replace("patches:", "transformers: [suffix.yaml]\npatches:", f"{name}/kustomization.yaml")
    if layout == "namespaces":
        fleet.write(
            {"kagent-render.yaml": config(entrypoints=[{"kustomize": name} for name in ENVIRONMENTS])}
        )
    fleet.patch("staging", "Harness/runtime", "/spec/workload/image", image)
    fleet.render_all()
    fleet.commit()
    fleet.patch("prod", "Harness/runtime", "/spec/workload/image", image)
    if layout == "moved":
        (fleet.path / "prod").rename(fleet.path / "live")
    if layout == "staging deleted":
        shutil.rmtree(fleet.path / "staging")
    fleet.render_all()
    (finding,) = fleet.run("diff").json["risks"]
    assert (finding["rule"], finding["agents"]) == ("workload", [f"shop-prod/{name}-prod" for name in AGENTS])


def test_renamed_project_keeps_what_its_agents_had(fleet: Fleet) -> None:
    (fleet.path / "prod").rename(fleet.path / "live")
    fleet.add("live", agent("extra"))
    fleet.render_all()
    assert fleet.run("diff").json["risks"] == []
