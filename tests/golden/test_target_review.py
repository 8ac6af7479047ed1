"""`diff` reports every field that changes when the target is switched."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from kagent_render.review.facts import FIXED_FIELD_GROUPS
from kagent_render.review.topics import EGRESS_ENFORCED, PLACEHOLDER_SUFFIX
from kagent_render.source.config import TARGETS
from kagent_render.target.registry import get_target
from tests.golden.both_targets import copy_for_target, directory, pairs, read_lock, read_manifests
from tests.golden.differences import LOCK, MANIFEST, environment
from tests.golden.test_golden import NEW, OLD, set_target
from tests.running import run
from tests.source.git_repositories import git

GROUPS = {
    **dict.fromkeys(("version", "kind", "namespace", "name", "labels", "annotations"), "manifests"),
    **dict.fromkeys(("worker pool", "image", "command", "resource limits", "snapshot location"), "settings"),
}
"""Manifest fields that are reported as part of a larger group."""

LOCK_TOPICS = {
    "target": "target",
    "pause image": "substrate",
    "credential bindings": "binding",
    "egress policy": "egress",
    "resource limits": "limit",
    "namespace of the worker pool": "substrate",
    "preview gates": "substrate",
    "default tools URL": "address",
    "Service names": "host",
}
"""The review topic that reports each lock field."""

DERIVED = {"revision", "ActorTemplate", "ActorTemplate digest", "ActorTemplate file"}
"""Lock fields that are computed from the other fields."""


@pytest.fixture(scope="module")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The incident example with one commit for each target."""
    root = copy_for_target("incident", tmp_path_factory.mktemp("review") / "incident", OLD)
    git(root, "init", "--quiet", "--initial-branch=main", ".")
    for target in (OLD, NEW):
        set_target(root, target)
        assert run("render", "--offline", cwd=root).status == 0
        git(root, "add", "--all", "--force", ".")
        git(root, "commit", "--quiet", "--message", target)
    return root


@pytest.fixture(scope="module")
def review(repository: Path) -> dict[str, Any]:
    found: dict[str, Any] = run("diff", "HEAD~", "HEAD", "-o", "json", cwd=repository).json
    return found


@pytest.fixture(scope="module")
def reverse_review(repository: Path) -> dict[str, Any]:
    found: dict[str, Any] = run("diff", "HEAD", "HEAD~", "-o", "json", cwd=repository).json
    return found


def shape(review: dict[str, Any]) -> dict[str, tuple[str, str]]:
    """Return the before and after values of the changes common to all ActorTemplates."""
    (root,) = review["roots"]
    rows = [change for change in root["changes"] if change["topic"] == "shape"]
    assert len({change["name"] for change in rows}) == len(rows)
    return {change["name"]: (change["before"] or "", change["after"] or "") for change in rows}


def pair_changes(review: dict[str, Any], pair: str) -> list[dict[str, Any]]:
    """Return the changes of one pair."""
    (subject,) = (it for it in review["pairs"] if pair.endswith(f"/{it['template']}"))
    found: list[dict[str, Any]] = subject["changes"]
    return found


@pytest.mark.parametrize("row", MANIFEST, ids=lambda row: row.what)
def test_every_manifest_field_is_reported(review: dict[str, Any], row: Any) -> None:
    changes = shape(review)
    if row.what == "pause image":
        for pair in pairs(directory("incident", OLD)):
            assert "pause image" in {change["name"] for change in pair_changes(review, pair)}
    elif row.what in GROUPS:
        before, after = changes[GROUPS[row.what]]
        assert before != after
        assert GROUPS[row.what] == "manifests" or (row.old in before and row.new in after)
    else:
        part = FIXED_FIELD_GROUPS[(row.new or row.old).rpartition(".")[2]]
        before, after = changes[part]
        assert f"{row.old} = " in before or not row.old
        assert f"{row.new} = " in after or not row.new


def test_every_fixed_field_belongs_to_a_group() -> None:
    for target in map(get_target, TARGETS):
        assert {field.rpartition(".")[2] for field in target.FIXED} <= FIXED_FIELD_GROUPS.keys()


@pytest.mark.parametrize("pair", pairs(directory("incident", OLD)))
def test_every_lock_field_is_reported(review: dict[str, Any], pair: str) -> None:
    topics = {change["topic"] for change in pair_changes(review, pair)}
    assert {row.what for row in LOCK} == LOCK_TOPICS.keys() | DERIVED
    # Only the coordinator calls a Service.
    assert set(LOCK_TOPICS.values()) - topics == (set() if pair.endswith("coordinator") else {"host"})
    assert topics <= {*LOCK_TOPICS.values(), "credential"}


@pytest.mark.parametrize("pair", pairs(directory("incident", OLD)))
def test_credentials_move_from_the_environment_to_header_bindings(review: dict[str, Any], pair: str) -> None:
    rows = pair_changes(review, pair)
    left = {(change["place"], change["name"]) for change in rows if change["topic"] == "credential"}
    held = {
        (path, name)
        for path, manifest in read_manifests(directory("incident", OLD), pair).items()
        for name, value in environment(manifest["spec"]["containers"][0]).items()
        if not isinstance(value, str)
    }
    assert left == held != set()
    assert {change["effect"] for change in rows if change["topic"] == "credential"} == {"narrows"}
    bound = {
        (found["boundary"], f"{header['header']} of {header['hostname']}")
        for found in read_lock(directory("incident", NEW), pair)["spec"]["credentials"]
        for header in found["bindings"]
    }
    assert {(it["place"], it["name"]) for it in rows if it["topic"] == "binding"} == bound


@pytest.mark.parametrize("pair", pairs(directory("incident", OLD)))
def test_egress_enforcement_is_reported_for_every_boundary(review: dict[str, Any], pair: str) -> None:
    changes = {it["place"]: it for it in pair_changes(review, pair) if it["topic"] == "egress"}
    for egress in read_lock(directory("incident", NEW), pair)["spec"]["egress"]:
        row = changes.pop(egress["boundary"])
        assert (row["effect"], row["after"]) == ("narrows", EGRESS_ENFORCED)
        assert row["detail"] == ", ".join(egress["origins"])
    assert changes == {}


def test_variables_added_by_the_target_are_reported(review: dict[str, Any]) -> None:
    (pair, *_) = pairs(directory("incident", NEW))
    manifests = read_manifests(directory("incident", NEW), pair)
    old = read_manifests(directory("incident", OLD), pair)
    names = set(environment(manifests[""]["containers"][0])) - set(
        environment(old[""]["spec"]["containers"][0])
    )
    assert names
    assert names == {name for name in names if name in shape(review)["variables"][1]}


def test_switching_back_widens_credentials_and_egress(
    review: dict[str, Any], reverse_review: dict[str, Any]
) -> None:
    assert shape(reverse_review) == {name: (after, before) for name, (before, after) in shape(review).items()}
    for pair in pairs(directory("incident", OLD)):
        effects = {it["topic"]: it["effect"] for it in pair_changes(reverse_review, pair)}
        assert (effects["credential"], effects["egress"], effects["binding"]) == (
            "widens",
            "widens",
            "narrows",
        )


@pytest.mark.parametrize("form", ["text", "markdown", "html"])
def test_every_format_includes_the_main_changes(repository: Path, form: str) -> None:
    shown = run("diff", "HEAD~", "HEAD", "-o", form, cwd=repository).out
    for text in (
        PLACEHOLDER_SUFFIX,
        "authorization of api.openai.com",
        EGRESS_ENFORCED,
        "https://kagent-apply.kagent:8085",
        "injected by the egress gateway",
        "snapshotConfig.storageLocation",
    ):
        assert text in shown.replace("\\", ""), text


def test_changes_common_to_all_pairs_are_reported_once(repository: Path, review: dict[str, Any]) -> None:
    lines = run("diff", "HEAD~", "HEAD", cwd=repository).out.splitlines()
    assert len([line for line in lines if " shape " in line]) == len(shape(review))
    assert len(lines) <= 50


def test_edit_without_a_target_switch_reports_no_target_changes(repository: Path, tmp_path: Path) -> None:
    root = copy_for_target("incident", tmp_path / "incident", NEW)
    assert run("render", "--offline", cwd=root).status == 0
    git(root, "init", "--quiet", ".")
    git(root, "add", "--all", "--force", ".")
    git(root, "commit", "--quiet", "--message", "start")
    model = root / "agents" / "default-model.yaml"
    model.write_text(model.read_text().replace("gpt-6.1-terra", "gpt-6.2-sol"))
    assert run("render", "--offline", cwd=root).status == 0
    found = run("diff", "-o", "json", cwd=root).json
    assert found["roots"] == []
    assert {it["topic"] for subject in found["pairs"] for it in subject["changes"]} == {"model"}
