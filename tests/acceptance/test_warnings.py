"""What fails `--strict`, and how one warning is accepted."""

from __future__ import annotations

from typing import Any

import pytest
import yaml

from tests.acceptance.project import CONFIG, HARNESS, NAMESPACE, PROPOSAL_API, Project, bind
from tests.git_repositories import commit_all
from tests.running import run, tree
from tests.tokens import fake_token

ENTRY = {"reason": "CredentialLiteral", "object": f"Harness/{NAMESPACE}/{HARNESS}", "why": "It is public."}
ENV = [{"name": "SEARCH_API_KEY", "value": fake_token("", 32)}]


def test_each_hint_can_be_pasted_and_changes_no_output(project: Project) -> None:
    project.edit(HARNESS, "spec.env", [*ENV, {"name": "HTTPS_PROXY", "value": "http://proxy.example.com"}])
    project.edit("assistant", "spec.harnesses", None)
    (project.root / "link").symlink_to("..")
    project.render()
    before, entries = tree(project.root / "rendered"), list[Any]()
    for _ in range(4):
        result = run("render", "--offline", "--strict", cwd=project.root)
        (line,) = (
            line.replace("EXPLAIN WHY", "It is public.")
            for line in result.err.splitlines()
            if "- {reason:" in line
        )
        entries += yaml.safe_load(line)
        project.edit(CONFIG, "spec.accept", entries)
    project.render("--strict")
    assert tree(project.root / "rendered") == before
    assert "TemplateUnused" in [entry["reason"] for entry in entries]


@pytest.mark.parametrize(
    "other",
    [
        {"reason": "FieldIgnored"},
        {"object": f"Harness/other/{HARNESS}"},
        {"object": None, "file": "agents/assistant.yaml"},
        {"field": "spec.env[1].value"},
    ],
)
def test_entry_covers_nothing_else(project: Project, other: dict[str, Any]) -> None:
    project.edit(HARNESS, "spec.env", ENV)
    project.edit(CONFIG, "spec.accept", [ENTRY | other])
    assert project.refuse("--strict")["reason"] == "CredentialLiteral"
    assert project.severities("spec.accept[0]") == ["info"]


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"reason": "credential"}, ".reason"),
        ({"reason": "PlaceholderDigest"}, ".reason"),
        ({"reason": "LockStale"}, ".reason"),
        ({"why": None}, ".why"),
        ({"why": " "}, ".why"),
        ({"why": "EXPLAIN WHY"}, ".why"),
        ({"why": "todo."}, ".why"),
        ({"object": "Harness/*/runtime"}, ".object"),
        ({"object": None, "file": "agents/*"}, ".file"),
        ({"object": None}, ""),
        ({"file": "agents/assistant.yaml"}, ""),
    ],
)
def test_invalid_entry(project: Project, change: dict[str, Any], field: str) -> None:
    project.edit(CONFIG, "spec.accept", [ENTRY | change])
    (error,) = project.run("render").errors
    assert (error["reason"], error["field"]) == ("ConfigInvalid", f"spec.accept[0]{field}")


def test_key_cannot_be_accepted_even_in_an_unused_harness(project: Project) -> None:
    env = [{"name": "A", "value": fake_token("ghp_", 36)}]
    project.add(PROPOSAL_API, "Harness", "spare", spec={"python": {}, "env": env})
    project.edit(CONFIG, "spec.accept", [ENTRY | {"object": f"Harness/{NAMESPACE}/spare"}])
    errors = project.run("render", "--keep-going").errors
    assert [error["field"] for error in errors] == ["spec.env[0].value", "spec.accept[0]"]
    assert "ghp_" not in str([errors, tree(project.root / "rendered")])


def test_review_shows_a_new_entry(project: Project) -> None:
    project.edit(HARNESS, "spec.env", ENV)
    project.render()
    commit_all(project.root)
    project.edit(CONFIG, "spec.accept", [ENTRY])
    review = run("diff", "--offline", cwd=project.root).out
    assert [text for text in ENTRY.values() if text not in " ".join(review.split())] == []


@pytest.mark.parametrize(
    ("header", "value"),
    [("X-API-Key", "2def4fe1-eb73-4da1-86a3-ad8b27cfd9e"), ("X-Password", "quiet otter ")],
)
def test_review_hides_a_credential_from_a_config_map(project: Project, header: str, value: str) -> None:
    headers = [{"name": header, "valueFrom": {"type": "ConfigMap", "name": "settings", "key": "desk"}}]
    server = {"description": "", "url": "https://desk.example.com", "headersFrom": headers}
    binding = {"server": {"kind": "RemoteMCPServer", "name": "desk"}, "tools": ["find"]}
    project.render()
    for ending in "12":  # The value is first added, and then changed.
        commit_all(project.root)
        project.add("v1", "ConfigMap", "settings", data={"desk": value + ending})
        project.add(PROPOSAL_API, "RemoteMCPServer", "desk", spec=server)
        project.edit("assistant", "spec.tools", [{"mcp": binding}])
        assert project.severities("data.desk") == ["warning"]
        for output in ("text", "markdown", "json"):
            review = run("diff", "--offline", "-o", output, cwd=project.root)
            assert "settings" in review.out
            assert value not in review.out + review.err


@pytest.mark.parametrize("name", ["ghcr.io/Acme/runtime", "oci://ghcr.io/acme/runtime", "ghcr.io//runtime"])
def test_image_that_substrate_would_refuse(project: Project, name: str) -> None:
    project.edit(HARNESS, "spec.workload.image", f"{name}@sha256:{'1' * 64}")
    assert project.refuse()["field"] == "spec.workload.image"


def test_stale_lock_does_not_quote_a_credential(project: Project) -> None:
    project.render()
    with (project.root / f"agents/{HARNESS}.yaml").open("a") as harness:
        harness.write("  env: [{name: A, value: Bearer otter}]\n")
    printed = run("check", "--offline", cwd=project.root).err
    assert ("LockStale" in printed, "otter" in printed) == (True, False)


def test_template_that_only_binds_itself_does_not_run(project: Project) -> None:
    project.edit("assistant", "spec.harnesses", None)
    project.edit("assistant", "spec.tools", [bind("me", "assistant")])
    assert project.refuse("--strict")["reason"] == "TemplateUnused"
