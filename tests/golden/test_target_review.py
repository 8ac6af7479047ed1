"""`diff` reports what changes for each agent when the target is switched."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from kagent_render.review.topics import EGRESS_ENFORCED, PLACEHOLDER_SUFFIX
from tests.golden.both_targets import copy_for_target, directory, pairs, read_lock, read_manifests
from tests.golden.differences import LOCK, environment
from tests.golden.test_golden import NEW, OLD, set_target
from tests.running import run
from tests.sources.git_repositories import git

LOCK_TOPICS = {
    "target": "target",
    "pause image": "substrate",
    "credential bindings": "binding",
    "egress policy": "egress",
    "resource limits": "harmless",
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


def pair_changes(review: dict[str, Any], pair: str) -> list[dict[str, Any]]:
    """Return the changes of one pair."""
    (subject,) = (agent for agent in review["agents"] if pair.endswith(f"/{agent['name']}"))
    found: list[dict[str, Any]] = subject["changes"]
    return found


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
    assert {(change["place"], change["name"]) for change in rows if change["topic"] == "binding"} == bound


@pytest.mark.parametrize("pair", pairs(directory("incident", OLD)))
def test_egress_enforcement_is_reported_for_every_boundary(review: dict[str, Any], pair: str) -> None:
    changes = {
        change["place"]: change for change in pair_changes(review, pair) if change["topic"] == "egress"
    }
    for egress in read_lock(directory("incident", NEW), pair)["spec"]["egress"]:
        row = changes.pop(egress["boundary"])
        assert (row["effect"], row["after"]) == ("narrows", EGRESS_ENFORCED)
        assert row["detail"] == ", ".join(egress["origins"])
    assert changes == {}


def test_switching_back_widens_credentials_and_egress(reverse_review: dict[str, Any]) -> None:
    for pair in pairs(directory("incident", OLD)):
        effects = {change["topic"]: change["effect"] for change in pair_changes(reverse_review, pair)}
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
        "header authorization for ",
        EGRESS_ENFORCED,
        "http://kagent-apply.kagent:8085",
    ):
        assert text in shown.replace("\\", ""), text
