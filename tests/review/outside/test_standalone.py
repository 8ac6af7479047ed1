"""A changed object of kagent's API that is in no lock stops the gate, if the controller acts on it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.git_repositories import commit_all
from tests.render.shop import IMAGE, SERVER, SUBSTRATE, KagentShop, Shop
from tests.running import run

OLD = "kagent.dev/v1alpha2"
SPARE = {"description": "Not used yet.", "url": "https://spare.example.org/mcp"}
SANDBOX: dict[str, Any] = {
    "workload": {"image": IMAGE},
    "substrate": SUBSTRATE,
    "egressPolicyRefs": [{"name": "extra"}],
}


@pytest.fixture
def shop(tmp_path: Path) -> KagentShop:
    return KagentShop(tmp_path)


@pytest.mark.parametrize(
    ("kind", "spec", "rules"),
    [
        ("RemoteMCPServer", SPARE, ["unreviewed"]),
        ("RemoteMCPServer", SPARE | {"version": OLD}, ["unreviewed"]),
        ("EgressPolicy", {"destinations": [{"origin": "https://spare.example.org"}]}, ["unreviewed"]),
        ("SandboxTemplate", SANDBOX, ["unreviewed"]),
        ("ModelProviderConfig", {"type": "OpenAI"}, ["unreviewed"]),
        ("ModelConfig", {"model": "gpt"}, []),
        ("AgentTemplate", {"systemPrompt": "Wait."}, []),
        ("MCPServer", {"version": "kagent.dev/v1alpha1", "deployment": {"image": IMAGE}}, []),
    ],
)
def test_new_object(shop: KagentShop, kind: str, spec: Any, rules: list[str]) -> None:
    shop.commit()
    shop.add(kind, "spare", **spec)
    assert shop.rules() == rules


@pytest.mark.parametrize(
    ("labels", "rules"),
    [({"helm.sh/chart": "kagent-1.1.1"}, []), ({"kagent.dev/discovery": "on"}, ["unreviewed"])],
)
def test_only_a_label_that_kagent_reads_counts(shop: KagentShop, labels: Any, rules: list[str]) -> None:
    shop.commit()
    shop.objects["RemoteMCPServer-orders"]["metadata"]["labels"] = labels
    assert shop.rules() == rules


def test_deleted_object_passes(shop: KagentShop) -> None:
    shop.commit()
    del shop.objects["RemoteMCPServer-orders"]
    (shop.root / "RemoteMCPServer-orders.yaml").unlink()
    assert shop.rules() == []


def test_excused_file_passes(shop: KagentShop) -> None:
    shop.config["guardedPaths"] = ["!RemoteMCPServer-orders.yaml"]
    shop.commit()
    shop.server.update(SPARE)
    assert shop.rules() == []


def test_locked_object_is_left_to_its_lock(shop: KagentShop) -> None:
    shop.inline["tools"] = [{"mcp": {"server": SERVER}}]
    shop.commit()
    shop.server["timeout"] = "1m"
    assert shop.rules() == []


def test_policy_that_a_sandbox_shares_with_an_agent(shop: KagentShop) -> None:
    shop.add("SandboxTemplate", "scratch", **SANDBOX)
    shop.allow({"origin": "https://packages.example.com"})
    shop.commit()
    shop.allow({"origin": "https://packages.example.com"}, {"origin": "https://api.openai.com"})
    assert shop.rules() == ["unreviewed"]


@pytest.mark.parametrize(
    ("team_url", "rules"), [(SPARE["url"], []), ("https://old.example.org", ["unreviewed"])]
)
def test_lock_of_another_project_counts_if_it_has_the_same_object(
    tmp_path: Path, team_url: str, rules: list[str]
) -> None:
    (tmp_path / "platform").mkdir()
    (tmp_path / "team").mkdir()
    platform = KagentShop(tmp_path / "platform")
    team = KagentShop(tmp_path / "team")
    platform.server["url"] = team_url
    team.server["url"] = team_url
    team.inline["tools"] = [{"mcp": {"server": SERVER}}]
    platform.lock()
    team.lock()
    commit_all(tmp_path)

    platform.server["timeout"] = "1m"
    team.server["timeout"] = "1m"
    platform.server["url"] = SPARE["url"]
    platform.lock()
    team.lock()
    assert [risk["rule"] for risk in run("diff", "-o", "json", cwd=tmp_path).json["risks"]] == rules
    # A project that this review does not judge excuses nothing, because the same change could add it.
    alone = run("diff", "--path", "platform", "-o", "json", cwd=tmp_path)
    assert [risk["rule"] for risk in alone.json["risks"]] == ["unreviewed"]


def test_object_that_was_only_an_external_copy_is_new(shop: KagentShop) -> None:
    shop.lock()
    server = shop.objects.pop("RemoteMCPServer-orders")
    copy = shop.root / ".kagent/external/orders.yaml"
    copy.parent.mkdir(parents=True)
    (shop.root / "RemoteMCPServer-orders.yaml").rename(copy)
    shop.commit()

    copy.unlink()
    shop.objects["RemoteMCPServer-orders"] = server
    assert shop.rules() == ["unreviewed"]


def test_lock_of_a_rendered_project_excuses_nothing(tmp_path: Path) -> None:
    """That project deploys only its output, so its locks do not say what kagent's controller does."""
    (tmp_path / "platform").mkdir()
    (tmp_path / "team").mkdir()
    platform = KagentShop(tmp_path / "platform")
    team = Shop(tmp_path / "team")
    team.inline["tools"] = [{"mcp": {"server": SERVER}}]
    platform.lock()
    team.lock()
    commit_all(tmp_path)

    for shop in (platform, team):
        shop.server["timeout"] = "1m"
        shop.lock()
    risks = run("diff", "-o", "json", cwd=tmp_path).json["risks"]
    assert [(risk["rule"], risk["file"]) for risk in risks] == [
        ("unreviewed", "platform/RemoteMCPServer-orders.yaml")
    ]
