"""Test how `show` and `graph` present access."""

import re
import shutil

import pytest

from tests.browser import browser, open_html
from tests.review.access.objects import (
    ADMIN,
    SKILL,
    Json,
    agent,
    binding,
    calls,
    grant,
    manifest,
    model,
    remote,
    rule,
    server,
    to_yaml,
    uses,
)
from tests.review.access.views import ingress, output
from tests.review.inventory.repository import Repository
from tests.support import find_program


def test_similar_agents_share_their_rows_in_80_columns(repo: Repository) -> None:
    names = [f"argo-rollouts-conversion-agent-{number}" for number in range(10)]
    agents = [agent(uses("k8s_apply_manifest"), name=name) for name in names]
    for name, role in {
        "dev": ADMIN,
        "test": binding("a", "missing"),
        "prod": binding("shop/a", "edit"),
    }.items():
        routes = [ingress(f"{name}{number}.example.com") for number in range(3)]
        repo.write(
            {
                f"{name}/all.yaml": to_yaml([*agents, model(), *server(), role, *routes]),
                f"{name}/kustomization.yaml": "resources: [all.yaml]",
                f"{name}.tf": 'manifest = { apiVersion = "kagent.dev/v1alpha2", kind = "Agent" }',
            }
        )
    summary, whole = output(repo, "show"), output(repo, "show", "-v")
    assert summary.count("change Kubernetes objects") == 3
    assert max(map(len, summary.splitlines())) <= 80
    assert all(text in summary for text in ("agent-9 in prod", "dev0.example.com", "prod.tf", "show AGENT"))
    assert ("test2.example.com" in summary, "test2.example.com" in whole) == (False, True)


@pytest.mark.parametrize(
    ("roles", "cells"),
    [
        ([ADMIN], "all namespaces"),
        (grant("pods", rule("create", "pods")), "(indirectly) all namespaces"),
        ([binding("a", "missing")], "(assumed) all namespaces"),
        (
            [binding("shop/a", "edit"), binding("a", "missing")],
            "namespace shop none read Secrets (assumed) all namespaces",
        ),
    ],
)
def test_table_marks_the_basis(repo: Repository, roles: list[Json], cells: str) -> None:
    repo.write(
        {"all.yaml": to_yaml([agent(uses("k8s_get_resources k8s_apply_manifest")), *server(), *roles])}
    )
    assert f"ops/medic read Secrets {cells} none" in " ".join(output(repo, "show").split())


def test_agents_that_share_a_server_have_their_own_rows(repo: Repository) -> None:
    read = "k8s_get_resources"
    agents = [
        agent(uses(read)),
        agent(uses(read, read), name="asks"),
        agent(uses("k8s_get_events"), name="mild"),
    ]
    repo.write(
        {
            "kustomization.yaml": "resources: [all.yaml]",
            "all.yaml": to_yaml([*agents, model(), *server(), ADMIN]),
            "draft.yaml": to_yaml([agent(uses(read), name="draft")]),
        }
    )
    text = " ".join(output(repo, "show").split())
    assert "ops/medic read Secrets all namespaces none" in text
    assert "ops/asks read Secrets all namespaces needed" in text
    assert "ops/draft read Secrets (assumed) all namespaces none" in text
    assert "No notable ability: ops/mild" in text


def test_shared_path_appears_once(repo: Repository) -> None:
    medic = agent(uses("k8s_get_resources k8s_apply_manifest"))
    repo.write({"all.yaml": to_yaml([medic, agent(name="idle"), *server(), ADMIN])})
    shown = output(repo, "show", "medic")
    assert (shown.count("  Can "), shown.count("ClusterRole cluster-admin")) == (4, 1)


def test_installation_in_json(repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml([agent(uses(""), spec=SKILL), *server(), ingress("a.example", "tools")])})
    (installation,) = repo.run("show").json["installations"]
    (entrance,) = installation["entrances"]
    assert (entrance["service"], entrance["way"], entrance["guards"]) == (
        "ops/tools",
        "a.example on nginx",
        [],
    )
    assert (installation["loginMode"], installation["shells"]) == (
        None,
        [{"agent": "ops/medic", "harness": ""}],
    )


@pytest.fixture
def team(repo: Repository) -> Repository:
    agents = [
        agent(uses("k8s_get_resources")),
        agent(uses("k8s_get_resources", approved="k8s_get_resources"), name="careful"),
        agent(calls("medic"), name="boss"),
        agent(name="coder", spec=SKILL),
    ]
    roles = [ADMIN, binding("shop/look", "view"), binding("shop/code", "edit", "ops/coder")]
    others = [*grant("shop/deploy", rule("get", "secrets"), account="shop/ci"), *grant("idle", account="a/b")]
    repo.write(
        {
            "all.yaml": to_yaml([*agents, model(), *server(), ingress("a.example", "tools")]),
            "roles.yaml": to_yaml([*roles, *others, binding("ci", "cluster-admin", "shop/ci")]),
        }
    )
    return repo


@pytest.mark.parametrize(
    ("query", "agents"),
    [
        ("ClusterRole/view", "boss careful medic"),
        ("ClusterRoleBinding/admin", "boss careful medic"),
        ("ServiceAccount/ops/tools", "boss careful medic"),
        ("Ingress/a.example", "boss careful medic"),
        ("ghcr.io/kagent-dev/kagent/tools", "boss careful medic"),
        ("ops/ServiceAccount/coder", "coder"),
        ("ClusterRoleBinding/ci", "coder"),  # A Pod in `shop` can use any account there.
        ("registry.example.com/skills/triage", "coder"),
        ("roles.yaml", "boss careful coder medic"),
        ("ClusterRole/idle", ""),
    ],
)
def test_impact(team: Repository, query: str, agents: str) -> None:
    reaches = team.run("graph", "--impact", query).json["reaches"]
    assert sorted(entry["name"].rpartition("/")[2] for entry in reaches) == agents.split()


@pytest.mark.parametrize("arguments", [("graph", "-o", "mermaid"), ("show", "-o", "markdown")])
def test_only_risky_paths_are_marked(team: Repository, arguments: tuple[str, ...]) -> None:
    text = output(team, *arguments, "boss", "careful", "medic")
    names = dict(re.findall(r'(n\d+)\W+"<b>([^"<]+)', text))
    arrows = re.findall(r"(n\d+) -\.?-> (n\d+)(\s+linkStyle)?", text)
    is_risky = {(names[source], names[target]): bool(mark) for source, target, mark in arrows}
    assert {("ops/careful", "cluster"), ("ops/tools", "view")} <= is_risky.keys()
    assert set(filter(is_risky.get, is_risky)) == {
        ("ops/boss", "ops/medic"),
        ("ops/medic", "cluster"),
        ("a.example on nginx", "cluster"),
        ("cluster", "ops/tools"),
        ("ops/tools", "cluster-admin"),
    }


def test_html_has_the_picture_or_says_why_not(team: Repository, monkeypatch: pytest.MonkeyPatch) -> None:
    find_program("dot")
    assert re.search(r"(?s)<svg.*>ops/tools<.*</svg>", output(team, "show", "-o", "html"))
    which = shutil.which
    monkeypatch.setattr(shutil, "which", lambda name: None if name == "dot" else which(name))
    assert "Install Graphviz" in output(team, "show", "-o", "html")


@pytest.mark.server
def test_html_follows_the_readers_color_scheme(team: Repository) -> None:
    with browser() as opened, open_html(opened, output(team, "show", "-o", "html"), dark=True) as visit:
        assert visit.page.evaluate("getComputedStyle(document.body).backgroundColor") == "rgb(13, 17, 23)"
        assert "What agents can do" in visit.page.title()


def test_truncation_leaves_no_half_picture(team: Repository) -> None:
    size = output(team, "show", "-o", "markdown").index("classDef role")
    assert "```" not in output(team, "show", "-o", "markdown", "--max-size", str(size))


def test_literal_is_not_taken_for_the_name_of_a_secret(repo: Repository) -> None:
    repo.write({"all.yaml": to_yaml([agent(), model(defaultHeaders={"Client-Secret": "hunter2"})])})
    shown = output(repo, "graph")
    assert ("openai [key]" in shown, "hunter2" in shown) == (True, False)


def test_entrance_to_a_server_bypasses_approvals(team: Repository) -> None:
    (pair,) = team.run("graph", "careful").json["agents"]
    assert [use["kind"] for use in pair["agents"][0]["uses"] if use["risks"]] == ["Entrance"]


def test_shell_bypasses_approvals(repo: Repository) -> None:
    version = "api.kagent.dev/v1alpha3"
    tool = {"mcp": {"server": {"kind": "RemoteMCPServer", "name": "cluster"}, "requireApproval": True}}
    template = {"modelConfig": {"name": "chat"}, "systemPrompt": "Help.", "tools": [tool]}
    spec = {"harnessRef": {"name": "kagent-default"}, "template": {"inline": template}}
    agents = [manifest("Agent", f"ops/{name}", version, spec=spec) for name in ("a", "b")]
    repo.write({"all.yaml": to_yaml([*agents, remote(version=version), *server()[1:], ADMIN])})
    assert output(repo, "show").count("bypasses") == 1
    assert re.search("! +ClusterRole +cluster-admin", output(repo, "graph", "--all"))
    assert "bypasses approvals" in output(repo, "graph")
