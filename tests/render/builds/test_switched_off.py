"""An agent that no entry point builds leaves the output, but only after the user has confirmed that."""

from __future__ import annotations

import re
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.git_repositories import git
from tests.render.agentplugin.platform import AGENT_FILES
from tests.render.repository import OVERLAY, PLATFORM, Repository, agent, application, config, flux
from tests.running import run, tree
from tests.teams_example import LAYOUTS, copy_example

pytestmark = pytest.mark.oracle

Files = dict[str, Any]

FLAT = {
    "agents/platform.yaml": PLATFORM,
    "agents/clerk.yaml": agent("clerk"),
    "agents/b.yaml": agent("payer"),
}
LISTED = "agents/kustomization.yaml"
ON = {LISTED: {"resources": ["platform.yaml", "clerk.yaml", "b.yaml"]}}
OFF = {LISTED: "resources:\n- platform.yaml\n- clerk.yaml\n# - b.yaml\n"}
BASES = {
    "base/clerk/all.yaml": f"{PLATFORM}---\n{agent('clerk')}",
    "base/clerk/kustomization.yaml": {"resources": ["all.yaml"]},
    "base/b/all.yaml": agent("payer"),
    "base/b/kustomization.yaml": {"resources": ["all.yaml"]},
}
RENAME = {
    "target": {"name": "payer"},
    "patch": yaml.safe_dump([{"op": "replace", "path": "/metadata/name", "value": "teller"}]),
}
CLERK_SYNC = yaml.safe_dump(flux("./base/clerk", "clerk"))


def comment_out(text: str) -> str:
    return re.sub(r"(?m)^(?=.)", "# ", text)


def switch_deployer(**spec: Any) -> tuple[Files, Files]:
    other = yaml.safe_dump(flux("./base/b", "b", **spec))
    return BASES | {"sync.yaml": f"{CLERK_SYNC}---\n{other}"}, {"sync.yaml": CLERK_SYNC + comment_out(other)}


SWITCHES: dict[str, tuple[Files, Files]] = {
    "a line of resources": (FLAT | ON, OFF),
    "the last resource": (
        {"all.yaml": f"{PLATFORM}---\n{agent('clerk')}", "b/a.yaml": agent("payer")}
        | {"b/kustomization.yaml": {"resources": ["a.yaml"], "configMapGenerator": [{"name": "other"}]}},
        {"b/kustomization.yaml": "resources:\n# - a.yaml\nconfigMapGenerator: [{name: other}]\n"},
    ),
    "a subdirectory": (
        BASES | {"base/kustomization.yaml": {"resources": ["clerk", "b"]}},
        {"base/kustomization.yaml": {"resources": ["clerk"]}},
    ),
    "a base outside the overlay": (
        BASES | {OVERLAY: {"resources": ["../base/clerk", "../base/b"]}},
        {OVERLAY: {"resources": ["../base/clerk"]}},
    ),
    "a base that the overlay renames": (
        BASES | {OVERLAY: {"resources": ["../base/clerk", "../base/b"], "patches": [RENAME]}},
        {OVERLAY: {"resources": ["../base/clerk"], "patches": [RENAME]}},
    ),
    "an overlay that renames its agent": (
        BASES
        | {
            "prod/b/kustomization.yaml": {
                "resources": ["../../base/b"],
                "patches": [RENAME],
                "namePrefix": "x",
            }
        }
        | {OVERLAY: {"resources": ["../base/clerk", "b"]}},
        {OVERLAY: {"resources": ["../base/clerk"]}},
    ),
    "a Component": (
        BASES
        | {"base/b/kustomization.yaml": {"kind": "Component", "resources": ["all.yaml"]}}
        | {OVERLAY: {"resources": ["../base/clerk"], "components": ["../base/b"]}},
        {OVERLAY: {"resources": ["../base/clerk"]}},
    ),
    "Argo CD's exclude": (
        FLAT | {"app.yaml": application("agents")},
        {"app.yaml": application("agents", directory={"exclude": "b.yaml"})},
    ),
    "Flux's ignore file": (FLAT | {"sync.yaml": flux("./agents")}, {".sourceignore": "b.yaml\n"}),
    "a deployer": switch_deployer(),
    "a deployer that renames its agent": switch_deployer(patches=[RENAME]),
}


def list_agents(repo: Repository) -> list[str]:
    return sorted(path.parent.name for path in repo.path.glob("**/rendered/*/*/*/revision.lock.yaml"))


def start(repo: Repository, files: Files, **settings: Any) -> None:
    repo.write({"kagent-render.yaml": config(guardedPaths=[], **settings), **files})
    repo.render("--strict")
    repo.commit()


def accept(repo: Repository, hint: str) -> None:
    """Paste the entry that a hint proposes for `spec.accept`."""
    (entry,) = re.findall(r"`(- [^`]*)` to `spec.accept`", hint)
    repo.configure(accept=yaml.safe_load(entry))


def list_changes(repo: Repository) -> list[tuple[str, str]]:
    result = repo.run("diff")
    assert result.errors == []
    return [(change["change"], change["id"].rpartition("/")[2]) for change in result.json["agents"]]


@pytest.mark.parametrize(("before", "after"), SWITCHES.values(), ids=SWITCHES)
def test_agent_leaves_only_after_a_confirmation(bare: Repository, before: Files, after: Files) -> None:
    start(bare, before)
    output = tree(bare.path / "rendered")
    bare.write(after)
    (error,) = bare.run("render").errors
    assert error["reason"] == "AgentNotCompiled"
    assert bare.run("render", "--keep-going").status == 1
    assert tree(bare.path / "rendered") == output

    accept(bare, error["hint"])
    bare.render("--strict")
    assert list_agents(bare) == ["clerk"]


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_review_shows_a_removal_and_then_a_new_agent(bare: Repository, target: str) -> None:
    # Only this agent sends a Secret to the second model, which makes it a risk when it is new.
    _, model, _ = PLATFORM.replace("name: model", "name: own").replace("openai", "own").split("---\n")
    payer = agent("payer").replace("name: model", "name: own")
    start(bare, FLAT | ON | {"agents/b.yaml": f"{model}---\n{payer}"}, target=target)
    bare.write(OFF)
    (error,) = bare.run("render").errors
    (directory,) = re.findall(r"`git rm -rf -- ([^`]*)`", error["hint"])
    shutil.rmtree(bare.path / directory)
    assert bare.findings("warning") == [("AgentNotCompiled", "agents/b.yaml")]
    assert list_changes(bare) == [("removed", "payer")]
    assert bare.run("diff", "--fail-on", "risk").status == 0
    bare.commit()

    bare.write(ON)
    bare.render("--strict")
    assert list_changes(bare) == [("added", "payer")]
    assert bare.run("diff", "--fail-on", "risk").status == 1


def test_confirmation_is_an_error_once_the_file_is_built_again(bare: Repository) -> None:
    start(bare, FLAT | ON)
    bare.write(OFF)
    accept(bare, bare.run("render").errors[0]["hint"])
    bare.render()
    bare.write(ON)
    assert [(error["reason"], error["field"]) for error in bare.run("render").errors] == [
        ("InvalidSpec", "spec.accept[0]")
    ]
    assert list_agents(bare) == ["clerk"]


def test_left_out_file_does_not_keep_another_agent_from_being_deleted(bare: Repository) -> None:
    bare.write({"kagent-render.yaml": config(), **FLAT, "agents/c.yaml": agent("guard")})
    bare.write({LISTED: {"resources": ["platform.yaml", "clerk.yaml", "c.yaml"]}})
    bare.render()
    bare.write({**OFF, "agents/c.yaml": None})
    bare.render()
    assert list_agents(bare) == ["clerk"]


def test_accepted_warning_about_another_overlay_confirms_nothing(bare: Repository) -> None:
    both = {"resources": ["../base/clerk", "../base/b"]}
    accepted = {"reason": "AgentNotCompiled", "file": "test/kustomization.yaml", "why": "Not deployed."}
    files = BASES | {OVERLAY: both, "test/kustomization.yaml": both}
    start(bare, files, entrypoints=[{"kustomize": "prod"}], accept=[accepted])
    bare.write({OVERLAY: "resources:\n- ../base/clerk\n# - ../base/b\n"})
    assert bare.findings() == [("AgentNotCompiled", "base/b/all.yaml")]


def test_one_overlay_can_switch_off_a_base_that_another_builds(bare: Repository) -> None:
    both = ["../base/clerk", "../base/b"]
    overlays = {
        f"{name}/kustomization.yaml": {"namespace": name, "resources": both} for name in ("prod", "test")
    }
    start(bare, BASES | overlays)
    bare.write({OVERLAY: "namespace: prod\nresources:\n- ../base/clerk\n# - ../base/b\n"})
    (error,) = bare.run("render").errors
    accept(bare, error["hint"])
    bare.render("--strict")
    assert list_agents(bare) == ["clerk", "clerk", "payer"]
    bare.write(overlays)
    assert bare.findings() == [("InvalidSpec", "kagent-render.yaml")]


def test_namesake_in_an_unlisted_environment_holds_nothing_back(bare: Repository) -> None:
    for name in ("prod", "test"):
        settings = {"namespace": name, "resources": ["../base/clerk", "b.yaml"]}
        bare.write({f"{name}/kustomization.yaml": settings, f"{name}/b.yaml": agent("guard")})
    bare.write({"kagent-render.yaml": config(entrypoints=[{"kustomize": "prod"}]), **BASES})
    bare.render()
    bare.write({OVERLAY: {"namespace": "prod", "resources": ["../base/clerk"]}, "prod/b.yaml": None})
    bare.render()
    assert list_agents(bare) == ["clerk"]


def test_draft_of_a_new_team_holds_nothing_back(bare: Repository) -> None:
    repo = copy_example(bare.path.parent / "teams", LAYOUTS[0])
    shutil.copytree(repo.path / "teams/support", repo.path / "teams/sales")
    for file in (repo.path / "teams/support").rglob("*.yaml"):
        file.write_text(file.read_text().replace("helpdesk", "concierge"))
    assert repo.findings() == []
    assert "helpdesk" not in list_agents(repo)


def test_plugin_leaves_only_after_a_confirmation(platform: Path) -> None:
    repo = Repository(platform)
    files = [name for name in AGENT_FILES if name != "kagent-render.yaml"]
    repo.write({"kustomization.yaml": {"resources": files}})
    before = repo.render()
    repo.write({"kustomization.yaml": {"resources": [name for name in files if name != "stockout.yaml"]}})
    (error,) = repo.run("render", "--keep-going").errors
    assert (error["reason"], "rm -r" in error["hint"]) == ("AgentNotCompiled", False)
    assert b"".join(tree(platform / "rendered").values()).decode() == before
    accept(repo, error["hint"])
    assert repo.render() != before


def test_removing_an_entry_does_not_bring_its_agent_back_as_a_plain_manifest(bare: Repository) -> None:
    bare.write({**FLAT, **OFF, "agents/kustomization.yaml": {"resources": []}})
    bare.write({"all.yaml": f"{PLATFORM}---\n{agent('guard')}", "kagent-render.yaml": config(entrypoints=[])})
    bare.render()
    assert list_agents(bare) == ["guard"]


def test_excluded_kustomization_owns_nothing(bare: Repository) -> None:
    bare.write({**FLAT, "kustomization.yaml": {"resources": []}, "kagent-render.yaml": config()})
    hints = {found["hint"] for found in bare.run("render").json["diagnostics"]}
    assert all('`"!kustomization.yaml"` to `spec.sources`' in hint for hint in hints)
    bare.configure(sources=["!kustomization.yaml"])
    bare.render("--strict")
    assert list_agents(bare) == ["clerk", "payer"]


@pytest.mark.parametrize(
    "files",
    [
        {LISTED: {"configMapGenerator": [{"name": "other", "literals": ["a=b"]}]}},
        {"kustomization.yaml": {"resources": ["rendered"]}},
        {"kustomization.yaml": {"resources": ["sync.yaml"]}, "sync.yaml": flux("./rendered")},
        {
            "kustomization.yaml": {"resources": ["app.yaml"]},
            "app.yaml": application(".", plugin={"name": "kagent-render"}),
        },
        {"app.yaml": application(".", directory={"include": "app.yaml"})},
        {"app.yaml": application(".", directory={"recurse": True, "include": "deploy/*"})},
    ],
    ids=["generator", "output", "Flux", "plugin", "Argo CD without recursion", "another repository"],
)
def test_build_owns_nothing_and_needs_no_list(bare: Repository, files: Files) -> None:
    bare.write({"kagent-render.yaml": config(), **FLAT, **files})
    assert run("render", "--strict", "--offline", cwd=bare.path).status == 0
    assert list_agents(bare) == ["clerk", "payer"]


def test_patch_that_is_switched_off_is_not_read_as_a_manifest(bare: Repository) -> None:
    trial = (
        "{apiVersion: api.kagent.dev/v1alpha3, kind: ModelConfig, metadata: {name: model}, spec: {model: o9}}"
    )
    start(
        bare, FLAT | {"agents/trial.yaml": trial, LISTED: {**ON[LISTED], "patches": [{"path": "trial.yaml"}]}}
    )
    assert "model: o9" in bare.render()
    bare.write(ON)
    assert "model: o9" not in bare.render()


def test_broken_manifest_can_be_switched_off(bare: Repository) -> None:
    bare.write({"kagent-render.yaml": config(), **FLAT, **OFF, "agents/b.yaml": agent("payer") + "a: ["})
    bare.render()
    assert bare.findings("warning") == [("AgentNotCompiled", "agents/b.yaml")]


def test_model_that_is_switched_off_is_not_used(bare: Repository) -> None:
    harness, model, prompts = PLATFORM.split("---\n")
    files = {"agents/platform.yaml": f"{harness}---\n{prompts}", "agents/model.yaml": model}
    bare.write({"kagent-render.yaml": config(), **FLAT, **ON, **files})
    assert {reason for reason, _ in bare.findings()} == {"ModelConfigNotFound"}


def test_edit_of_a_left_out_file_stays_in_the_gate(bare: Repository) -> None:
    bare.write({"kagent-render.yaml": config(target="kagent/v1", guardedPaths=[]), **FLAT, **OFF})
    bare.render()
    bare.commit()
    bare.write({"agents/b.yaml": agent("payer").replace("prompt.md", "other.md")})
    risks = bare.run("diff").json["risks"]
    assert [(risk["rule"], risk["file"]) for risk in risks] == [("unreviewed", "agents/b.yaml")]


@pytest.mark.parametrize("line", ["../base/b", "b.yaml"])
def test_file_outside_the_project_needs_a_confirmation_too(bare: Repository, line: str) -> None:
    settings = config(entrypoints=[{"kustomize": "../prod"}])
    bare.write({"project/kagent-render.yaml": settings, **BASES})
    if line == "b.yaml":
        bare.write({"prod/b.yaml": agent("payer")})
    bare.write({OVERLAY: {"resources": ["../base/clerk", line]}})
    bare.render(root="project")
    bare.write({OVERLAY: f"resources:\n- ../base/clerk\n# - {line}\n"})
    assert [reason for reason, _ in bare.findings()] == ["AgentNotCompiled"]


def test_copy_in_another_environment_does_not_keep_an_agent_from_being_deleted(bare: Repository) -> None:
    bare.write({"project/kagent-render.yaml": config(entrypoints=[{"kustomize": "../agents"}]), **FLAT, **ON})
    bare.write({"test/b.yaml": agent("payer"), "test/kustomization.yaml": {"resources": ["b.yaml"]}})
    bare.render(root="project")
    bare.write({**OFF, "agents/b.yaml": None})
    bare.render(root="project")
    assert list_agents(bare) == ["clerk"]


def test_keep_going_writes_and_removes_the_other_agents(bare: Repository) -> None:
    resources = ["platform.yaml", "clerk.yaml", "b.yaml", "c.yaml"]
    start(bare, FLAT | {"agents/c.yaml": agent("guard"), LISTED: {"resources": resources}})
    bare.write({**OFF, "agents/c.yaml": None, "agents/platform.yaml": PLATFORM.replace("Help.", "Smile.")})
    assert bare.run("render", "--keep-going").status == 1
    assert list_agents(bare) == ["clerk", "payer"]
    locks = {path.parent.name: path.read_text() for path in bare.path.glob("rendered/*/*/*/*.lock.yaml")}
    assert ("Smile." in locks["clerk"], "Smile." in locks["payer"]) == (True, False)


@pytest.mark.parametrize("layout", LAYOUTS)
def test_team_cannot_lose_an_agent_unasked(bare: Repository, layout: str) -> None:
    repo = copy_example(bare.path.parent / "teams", layout)
    before = list_agents(repo)
    repo.write({"teams/support/base/kustomization.yaml": {"resources": []}})
    for stage in ("staging", "production"):
        repo.write({f"teams/support/{stage}/kustomization.yaml": {"resources": ["../base"]}})
    assert {reason for reason, _ in repo.findings()} == {"AgentNotCompiled"}
    repo.run("render", "--keep-going")
    assert list_agents(repo) == before


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
@pytest.mark.parametrize("has_list", [False, True])
def test_agent_that_an_earlier_release_kept_is_shown_as_removed(
    bare: Repository, target: str, has_list: bool
) -> None:
    start(bare, FLAT | ON, target=target)
    bare.write(OFF)  # The lock stays, as an earlier release left it.
    if not has_list:
        bare.forget_entrypoints()
    bare.commit()
    accept(bare, bare.run("render").errors[0]["hint"])
    bare.render()
    assert list_changes(bare) == [("removed", "payer")]


def test_removal_is_shown_with_an_output_branch(bare: Repository) -> None:
    settings = config(outputBranch="deploy", entrypoints=[{"kustomize": "agents"}])
    bare.write({"kagent-render.yaml": settings, **FLAT, **ON})
    bare.commit()
    git(bare.path, "config", "user.name", "A")
    git(bare.path, "config", "user.email", "a@example.com")
    assert run("commit", "--offline", cwd=bare.path).status == 0
    bare.write(OFF)
    bare.forget_entrypoints()
    bare.commit()
    assert run("commit", "--offline", cwd=bare.path).status == 1

    (error,) = bare.run("check").errors
    assert "rm -r" not in error["hint"]
    accept(bare, error["hint"])
    assert list_changes(bare) == [("removed", "payer")]
    bare.commit()
    assert run("commit", "--offline", cwd=bare.path).status == 0
    assert "payer" not in git(bare.path, "ls-tree", "-r", "--name-only", "deploy")
