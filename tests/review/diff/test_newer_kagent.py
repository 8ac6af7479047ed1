"""Test fields that the review has no rule for, and objects that kagent 1.0 shares between namespaces."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from kagent_render.manifests.decoding import KIND_VERSIONS, KindVersion
from kagent_render.manifests.hub import KAGENT_V1
from kagent_render.manifests.schemas import conversion
from kagent_render.manifests.schemas.api_kagent_dev import agents
from kagent_render.manifests.schemas.kagent_dev.harness import Workload
from tests.git_repositories import commit_all, git
from tests.render.compiler.targets.shop import CLAUDE, CODEX, IMAGE, LOCK, Overrides, binding, write_shop
from tests.render.team import edit
from tests.review.diff.versions import commit_versions
from tests.running import Run, run


def gate(root: Path, base: str = "HEAD~") -> Run:
    return run("diff", base, "--fail-on", "risk", "-o", "json", cwd=root)


def reasons(root: Path) -> set[tuple[str, str]]:
    diagnostics = run("render", "-o", "json", cwd=root).json["diagnostics"]
    return {(found["severity"], found["reason"]) for found in diagnostics}


class NewerWorkload(Workload):
    host_access: bool = False


class NewerHarnessSpec(agents.HarnessSpec):
    workload: NewerWorkload | None = None


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_field_that_a_maintainer_adds_to_a_schema_is_a_risk(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, target: str
) -> None:
    newer = KindVersion(NewerHarnessSpec, conversion.convert_harness)
    monkeypatch.setitem(KIND_VERSIONS, (KAGENT_V1, "Harness"), newer)
    commit_versions(
        tmp_path, {}, {"runtime": {"workload": {"image": IMAGE, "hostAccess": True}}}, target=target
    )
    assert ("warning", "UnknownField") not in reasons(tmp_path)
    result = gate(tmp_path)
    assert (result.status, result.json["risky"], "hostAccess" in result.out) == (1, True, True)


def test_unknown_field_is_a_warning_and_does_not_stop_the_review(tmp_path: Path) -> None:
    def version(value: bool, *tools: str, prompt: str = "Sell.") -> Overrides:
        return {
            "model": {"openAI": {"think": value}},
            "root": {"systemPrompt": prompt, "tools": [binding(*tools)]},
        }

    commit_versions(tmp_path, version(False, "read"), version(False, "read", prompt="Buy."))
    assert ("warning", "UnknownField") in reasons(tmp_path)
    assert gate(tmp_path).status == 0
    for head, named in ((version(False, "read", "shell"), "shell"), (version(True, "read"), "think")):
        commit_versions(tmp_path, head)
        result = gate(tmp_path)
        assert (result.status, named in str(result.json["risks"])) == (1, True)
    assert ("error", "UnknownField") in reasons(write_shop(tmp_path, version(True), target="ateapi/v1"))


def write_shared(root: Path, allowed: Any, *layers: Overrides, target: str = "kagent/v1") -> Path:
    """Write the shop with its model and its server in the namespace `platform`."""
    tool = binding("read")
    tool["mcp"]["server"]["namespace"] = "platform"
    header = {"name": "x-key", "valueFrom": {"type": "Secret", "name": "orders", "key": "token"}}
    shared = {
        "root": {"modelConfig": {"name": "model", "namespace": "platform"}, "tools": [tool]},
        "model": {"allowedNamespaces": allowed},
        "orders": {"allowedNamespaces": allowed, "headersFrom": [header]},
    }
    write_shop(root, shared, *layers, target=target)
    for name in ("model.yaml", "orders.yaml"):
        edit(root / name, "namespace: shop", "namespace: platform")
    return root


@pytest.mark.parametrize("runtime", [{}, CLAUDE, CODEX], ids=["kagent", "claude", "codex"])
def test_shared_objects_use_the_secrets_of_their_own_namespace(tmp_path: Path, runtime: Overrides) -> None:
    git(tmp_path, "init", "--quiet")
    assert run("render", cwd=write_shared(tmp_path, {"from": "All"}, runtime)).status == 0
    lock = (tmp_path / LOCK).read_text()
    assert all(
        text in lock
        for text in ("platform/model:", "secret: platform/llm/token", "secret: platform/orders/token")
    )
    assert [run(command, cwd=tmp_path).status for command in ("check", "show", "graph")] == [0, 0, 0]
    commit_all(tmp_path, "base")
    edit(tmp_path / "model.yaml", "apiKeySecret: llm", "apiKeySecret: admin")
    assert "LockStale" in run("check", cwd=tmp_path).err
    assert "platform/admin" in gate(tmp_path, "HEAD").out


def test_shared_server_may_ask_for_an_actor_token(tmp_path: Path) -> None:
    token = {"orders": {"actorJwt": {"audiences": ["orders"]}}}
    assert run("render", cwd=write_shared(tmp_path, {"from": "All"}, token)).status == 0
    assert "actorJwt" in (tmp_path / LOCK).read_text()


@pytest.mark.parametrize(("allowed", "target"), [(None, "kagent/v1"), ({"from": "All"}, "ateapi/v1")])
def test_object_that_is_not_shared_is_an_error(tmp_path: Path, allowed: Any, target: str) -> None:
    assert ("error", "CrossNamespaceReference") in reasons(write_shared(tmp_path, allowed, target=target))


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
def test_manifest_cannot_name_a_secret_of_another_namespace(tmp_path: Path, target: str) -> None:
    header = {"name": "x-key", "valueFrom": {"type": "Secret", "name": "platform/orders", "key": "token"}}
    write_shop(tmp_path, {"root": {"tools": [binding()]}, "orders": {"headersFrom": [header]}}, target=target)
    assert run("render", cwd=tmp_path).status == 1
