"""Beside listed builds, a plain agent counts only in a listed `directory`, and none leaves unasked."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
from typing import Any

import pytest
import yaml

from tests.git_repositories import git
from tests.render.repository import PLATFORM, Repository, agent, config, flux
from tests.running import run, tree

pytestmark = pytest.mark.oracle

LISTED = "apps/kustomization.yaml"
APPS = {"kustomize": "apps"}
BUILT = {
    "platform.yaml": PLATFORM,
    "apps/clerk.yaml": agent("clerk"),
    "apps/payer.yaml": agent("payer"),
    LISTED: {"resources": ["clerk.yaml", "payer.yaml"]},
}
ARCHIVED = {
    "apps/payer.yaml": None,
    "archive/old/payer.yaml": agent("payer"),
    LISTED: {"resources": ["clerk.yaml"]},
}
CHART = {
    "chart/Chart.yaml": {"apiVersion": "v2", "name": "crew", "version": "1.0.0"},
    "chart/templates/a.yaml": agent("{{ .Release.Name }}"),
}


def start(repo: Repository, files: dict[str, Any], *entries: object, **settings: Any) -> None:
    repo.write({"kagent-render.yaml": config(entrypoints=list(entries), **settings), **files})
    repo.render()
    repo.commit()


def list_agents(repo: Repository) -> list[str]:
    return sorted(path.parent.name for path in repo.path.glob("rendered/*/*/*/revision.lock.yaml"))


def find_entry(hint: str, setting: str) -> Any:
    (entry,) = re.findall(rf"`(- [^`]*)` to `spec.{setting}`", hint)
    return yaml.safe_load(entry)


def paste_command(repo: Repository, hint: str, directory: str = ".") -> None:
    (command,) = re.findall(r"run `([^`]*)`", hint)
    subprocess.run(shlex.split(command), cwd=repo.path / directory, check=True, capture_output=True)


@pytest.mark.parametrize("confinement", [{}, {"namespace": "shop"}])
def test_archived_agent_stays_until_its_directory_is_listed(bare: Repository, confinement: Any) -> None:
    start(bare, BUILT, APPS | confinement)
    output = tree(bare.path / "rendered")
    bare.write(ARCHIVED)
    (error,) = bare.run("render", "--keep-going").errors
    assert (error["reason"], error["source"]["path"]) == ("AgentNotCompiled", "archive/old/payer.yaml")
    assert tree(bare.path / "rendered") == output

    bare.configure(entrypoints=[APPS | confinement, *find_entry(error["hint"], "entrypoints")])
    bare.render("--strict")
    assert tree(bare.path / "rendered") == output


def test_hint_says_if_its_entry_would_switch_on_an_archived_agent(bare: Repository) -> None:
    start(bare, {**BUILT, "archive/old.yaml": agent("old"), "top.yaml": agent("top")}, APPS)
    hints = {warning["source"]["path"]: warning["hint"] for warning in bare.run("check", "--strict").errors}
    assert "also deploys `archive/old.yaml`" in hints["top.yaml"]
    assert "also deploys" not in hints["archive/old.yaml"]


def test_agent_that_returns_from_the_archive_is_new(bare: Repository) -> None:
    start(bare, BUILT, APPS)
    bare.write(ARCHIVED)
    paste_command(bare, bare.run("render").errors[0]["hint"])
    bare.render()
    bare.commit()
    bare.write({**BUILT, "archive/old/payer.yaml": None})
    bare.render("--strict")
    assert [change["change"] for change in bare.run("diff").json["agents"]] == ["added"]


@pytest.mark.parametrize(
    ("entries", "expected"),
    [
        ([], ["scout"]),
        ([{"helm": {"chart": "chart"}}], ["crew", "scout"]),
        ([APPS], ["clerk", "payer"]),
        ([APPS, {"directory": "./plain/"}], ["clerk", "payer", "scout"]),
        ([{"directory": "."}], ["scout"]),
        ([APPS, {"directory": "plain-too"}], ["clerk", "payer"]),
    ],
)
def test_list_decides_whether_a_plain_agent_counts(bare: Repository, entries: Any, expected: Any) -> None:
    plain = {"plain/eu/scout.yaml": agent("scout"), "plain-too/a.yaml": "a: 1"}
    start(bare, BUILT | CHART | plain, *entries)
    assert list_agents(bare) == expected


def test_proposal_has_the_directories_of_plain_agents(bare: Repository) -> None:
    plain = {"plain/scout.yaml": agent("scout"), "plain/eu/guide.yaml": agent("guide")}
    bare.write({"kagent-render.yaml": config(), **BUILT, **plain})
    bare.render("--strict")
    settings = yaml.safe_load((bare.path / "kagent-render.yaml").read_text())
    assert settings["spec"]["entrypoints"] == [APPS, {"directory": "plain"}]


@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        ({"directory": "typo"}, "BuildFailed"),
        ({"directory": "platform.yaml"}, "BuildFailed"),
        ({"directory": "../outside"}, "BuildUnsupported"),
        ({"directory": ".", "namespace": "shop"}, "ConfigInvalid"),
    ],
)
def test_wrong_directory_is_refused(bare: Repository, entry: Any, reason: str) -> None:
    bare.write({"kagent-render.yaml": config(entrypoints=[APPS, entry]), **BUILT})
    assert bare.findings() == [(reason, "kagent-render.yaml")]


def test_excluding_an_owner_comes_with_the_entry(bare: Repository) -> None:
    start(bare, BUILT | {"lab/scout.yaml": agent("scout"), "lab/kustomization.yaml": {"resources": []}}, APPS)
    (warning,) = bare.run("render", "--strict").errors
    (exclusion,) = re.findall(r'`"(![^`]*)"` to `spec.sources`', warning["hint"])
    bare.configure(sources=[exclusion], entrypoints=[APPS, *find_entry(warning["hint"], "entrypoints")])
    bare.render("--strict")
    assert list_agents(bare) == ["clerk", "payer", "scout"]


def test_stray_files_stop_no_other_agent(bare: Repository) -> None:
    start(bare, BUILT, APPS)
    bare.write({**ARCHIVED, "archive/broken.yaml": agent("guide") + "a: ["})
    bare.write({"platform.yaml": PLATFORM.replace("Help.", "Smile.")})
    assert len(bare.run("render", "--keep-going").errors) == 1
    locks = {path.parent.name: path.read_text() for path in bare.path.glob("rendered/*/*/*/*.lock.yaml")}
    assert ("Smile." in locks["clerk"], "Smile." in locks["payer"]) == (True, False)


def test_stray_file_of_one_team_holds_back_no_namesake(bare: Repository) -> None:
    files: dict[str, Any] = {}
    entries = []
    for team in ("a", "b"):
        files[f"{team}/all.yaml"] = f"{PLATFORM}---\n{agent('clerk')}---\n{agent('payer')}"
        files[f"{team}/kustomization.yaml"] = {"namespace": team, "resources": ["all.yaml"]}
        entries.append({"kustomize": team, "namespace": team, "team": team})
    files["archive/payer.yaml"] = agent("payer").replace("name: payer", "name: payer\n  namespace: a")
    start(bare, files, *entries, sources=["archive/*.yaml"])
    bare.write({f"{team}/all.yaml": f"{PLATFORM}---\n{agent('clerk')}" for team in ("a", "b")})
    bare.run("render", "--keep-going")
    assert [path.parts[-3] for path in bare.path.glob("rendered/*/*/payer")] == ["a"]


def test_chart_that_loses_its_entry_needs_a_confirmation(bare: Repository) -> None:
    start(bare, BUILT | CHART, APPS, {"helm": {"chart": "chart"}})
    bare.configure(entrypoints=[APPS])
    (error,) = bare.run("render", "--keep-going").errors
    assert (error["reason"], list_agents(bare)) == ("AgentNotCompiled", ["clerk", "crew", "payer"])
    bare.configure(accept=find_entry(error["hint"], "accept"))
    bare.render("--strict")
    assert list_agents(bare) == ["clerk", "payer"]


@pytest.mark.parametrize("name", ["payer-eu", "eu-payer"])
def test_switched_off_agent_does_not_hold_back_a_longer_name(bare: Repository, name: str) -> None:
    start(bare, BUILT | {"apps/b.yaml": agent(name), LISTED: {"resources": ["clerk.yaml", "b.yaml"]}}, APPS)
    bare.write({"apps/b.yaml": None, LISTED: {"resources": ["clerk.yaml"]}})
    bare.render()
    assert list_agents(bare) == ["clerk"]


_PREFIXED = {"resources": ["../base"], "namePrefix": "prod-"}


@pytest.mark.parametrize(
    "edit",
    [
        {},
        {"prod/kustomization.yaml": _PREFIXED | {"resources": []}},
        {"prod/kustomization.yaml": None, "archive/prod/kustomization.yaml": _PREFIXED},
    ],
    ids=["unchanged", "emptied", "archived"],
)
def test_prefix_of_a_build_that_loses_its_entry_is_recognized(bare: Repository, edit: dict[str, Any]) -> None:
    base = {"base/a.yaml": agent("support"), "base/kustomization.yaml": {"resources": ["a.yaml"]}}
    start(bare, BUILT | base | {"prod/kustomization.yaml": _PREFIXED}, APPS, {"kustomize": "prod"})
    bare.configure(entrypoints=[APPS])
    bare.write(edit)
    assert {error["reason"] for error in bare.run("render", "--keep-going").errors} == {"AgentNotCompiled"}
    assert "prod-support" in list_agents(bare)


def test_name_that_a_replacement_extends_is_recognized(bare: Repository) -> None:
    source = {"name": "clerk", "fieldPath": "metadata.name"}
    target = {
        "select": {"name": "payer"},
        "fieldPaths": ["metadata.name"],
        "options": {"delimiter": "-", "index": 1},
    }
    replacing = {"replacements": [{"source": source, "targets": [target]}]}
    start(bare, BUILT | {LISTED: {"resources": ["clerk.yaml", "payer.yaml"], **replacing}}, APPS)
    bare.write({LISTED: {"resources": ["clerk.yaml"], **replacing}})
    assert [error["reason"] for error in bare.run("render", "--keep-going").errors] == ["AgentNotCompiled"]
    assert list_agents(bare) == ["clerk", "payer-clerk"]


def test_prefix_of_a_deployer_that_is_commented_out_is_recognized(bare: Repository) -> None:
    renamed = {"namePrefix": "${STAGE}-", "nameSuffix": "-eu", "postBuild": {"substitute": {"STAGE": "qa"}}}
    ours = yaml.safe_dump(flux("./apps"))
    other = yaml.safe_dump(flux("./lab", "lab", **renamed))
    files = {"lab/scout.yaml": agent("scout"), "sync.yaml": f"{ours}---\n{other}"}
    start(bare, BUILT | files, {"flux": "sync.yaml"})
    assert "qa-scout-eu" in list_agents(bare)
    bare.write({"sync.yaml": ours + re.sub(r"(?m)^(?=.)", "# ", other)})
    assert bare.findings() == [("AgentNotCompiled", "lab/scout.yaml")]


def test_hooks_command_confirms_the_removal_of_twenty_agents(bare: Repository) -> None:
    crowd = "---\n".join(agent(f"helper-{number}") for number in range(20))
    start(bare, BUILT | {"apps/payer.yaml": crowd}, APPS)
    bare.write({LISTED: {"resources": ["clerk.yaml"]}})
    git(bare.path, "add", "apps")
    shutil.rmtree(bare.path / "rendered/shop/runtime/helper-0")  # The hook does not see this.
    hook = ("render", "--staged", "--offline", "-o", "json")
    (error,) = run(*hook, cwd=bare.path, env={"GIT_PREFIX": "apps/"}).errors
    paste_command(bare, error["hint"], "apps")
    assert run(*hook, cwd=bare.path).errors == []
    assert list_agents(bare) == ["clerk"]


def test_command_also_removes_a_lock_that_git_does_not_know(bare: Repository) -> None:
    bare.write({"kagent-render.yaml": config(entrypoints=[APPS]), **BUILT})
    bare.render()
    bare.write(ARCHIVED)
    paste_command(bare, bare.run("render").errors[0]["hint"])
    bare.render()
    assert list_agents(bare) == ["clerk"]
