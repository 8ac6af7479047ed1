"""No output shows a password, wherever a manifest or an unread file has it."""

from typing import Any

import pytest
import yaml

from kagent_render.manifests.display import hide_values
from kagent_review.inventory.outlines import outline_file
from tests.review.access.objects import agent, model, to_yaml
from tests.review.diff.kmcp import kmcp
from tests.review.diff.v0_agents import repo, review
from tests.review.inventory.repository import Repository
from tests.running import run

__all__ = ["repo"]

PASSWORDS: list[dict[str, Any]] = [
    {"args": ["--password", "tulip"]},
    {"args": ["--api-key=tulip"]},
    {"args": ["-ptulip"]},
    {"args": ["-u", "root:tulip"]},
    {"args": ["--header", "Authorization: Bearer tulip"]},
    {"args": ["-c", "serve --token tulip"]},
    {"args": ["--password", "tulip=="]},
    {"args": ["postgres://root:a$/tulip@db/shop"]},
    {"env": {"DATABASE": "Server=db;Pwd=tulip"}},
    {"env": {"DB_HOST": "root:tulip@tcp(db)/shop"}},
    {"env": {"API_HEADERS": '{"Authorization": "Bearer tulip"}'}},
    {"env": {"ANYTHING": "tulip"}},
    {"env": {"URL": "https://a.example/mcp?k=tulip"}},
    {"env": {"URL": "https://a.example/s/Zq7tulip2vXp9Lr4/mcp"}},
    {"env": {"SETTINGS": "login: # rotated yearly\n  tulip\n"}},
    {"env": {"BASIC_AUTH_USERS": "tulip", "API_KEY_DEFAULT": "tulip"}, "args": ["--user", "bob:tulip"]},
    {"credentials": {"admin": "tulip"}},
    {"env": {"URL": "https://tulip/@a.example/mcp"}},
    {"env": {"DB_URL": "postgres://tulip:2024#tulip@db.example.com/shop"}},
]


@pytest.mark.parametrize("settings", PASSWORDS, ids=str)
def test_password_is_in_no_output(repo: Repository, settings: dict[str, Any]) -> None:
    result = review(repo, kmcp(image="a:1"), kmcp(image="a:1", **settings))
    assert result.json["widens"]
    assert "tulip" not in result.out + run("diff", "-v", cwd=repo.path).out + repo.run("show").out


@pytest.mark.parametrize("command", ["diff", "show", "graph"])
def test_key_in_the_path_of_a_skill_is_in_no_output(repo: Repository, command: str) -> None:
    repo.write({"model.yaml": to_yaml([model()])})
    repo.commit()
    skill = {"name": "triage", "url": "https://git.example.com/Zq7tulip2vXp9Lr4/skills.git", "ref": "main"}
    repo.write({"medic.yaml": to_yaml([agent(spec={"skills": {"gitRefs": [skill]}})])})
    output = str(repo.run(command).json)
    assert "https://git.example.com/…/skills.git" in output
    assert "tulip" not in output


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("a.tf", 'resource "helm_release" "a" {\nset_sensitive {\nvalue = "tulip"\nname = "db.host"\n}\n}'),
        ("a.tf", 'variable "token" {\ndefault = "tulip"\n}'),
        ("a.tf", "locals {\na = <<EOT\ntulip\nEOT\n}"),
        ("a.sh", "A=tulip\nhelm install a b --set env[0].value=tulip --set apiKey=tulip"),
        ("a.sh", "kubectl create secret generic a --from-literal=name=tulip"),
        ("a.yaml.j2", "kind: Secret\nstringData: {name: tulip}"),
        ("a.yaml", "env: [{key: DB_PASSWORD, value: tulip}]"),
        ("a.yaml", "extraObjects: [{kind: Secret, stringData: {name: tulip}}]"),
    ],
)
def test_password_in_an_unread_file(path: str, text: str) -> None:
    outline = outline_file(path, text.encode())
    assert outline
    assert "tulip" not in str(hide_values(outline, ("values",)))


def test_what_a_reviewer_needs_is_shown() -> None:
    value = yaml.safe_load("""
        annotations: {role-arn: "arn:aws:iam::123456789012:role/Admin"}
        args: [-y, "@scope/server@1.2.0", --mode=read-write, --port, "8080"]
        env: [{name: LOG_LEVEL, value: debug}, {name: A, valueFrom: {secretKeyRef: {name: a, key: token}}}]
        config: {approvals: {cron_mode: approve}}
        maxTokens: 4096
        endpoint: https://a.example/@scope/server/mcp
        url: https://a.example/v1/mcp?read_only=true
    """)
    assert hide_values(value, ("spec",)) == value


def test_every_added_variable_is_named(repo: Repository) -> None:
    variables = dict.fromkeys(["A1", "A2", "A3", "A4", "NODE_OPTIONS"], "tulip")
    review(repo, kmcp(image="a:1", env={"A0": "1"}), kmcp(image="a:1", env={"A0": "1", **variables}))
    assert "env.NODE_OPTIONS (not shown)" in run("diff", cwd=repo.path).out


def test_proposed_configuration_never_repeats_a_password(repo: Repository) -> None:
    repo.write({"values-kagent.yaml": "kagent: {replicas: 1}"})
    assert "values-kagent.yaml" in repo.run("show").json["proposedConfig"]
    chart = {"chart": "x", "version": "1.0.0", "repository": "https://bob:tulip@charts.example.com"}
    header = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "RenderConfig"}
    repo.write({"kagent-render.yaml": {**header, "spec": {"entrypoints": [{"helm": chart}]}}})
    result = run("show", "--offline", "-o", "json", cwd=repo.path)
    assert (result.json["proposedConfig"], "tulip" in result.out) == ("", False)


def test_invalid_configuration_above_a_project_does_not_stop_show(repo: Repository) -> None:
    (repo.path / "team").mkdir()
    assert run("init", cwd=repo.path / "team").status == 0
    repo.write({"kagent-render.yaml": "spec: {targt: kagent/v0}"})
    assert run("show", "team", cwd=repo.path).status == 0


def test_hidden_edits_of_an_unread_file_are_listed_beside_visible_ones(repo: Repository) -> None:
    old, new = (
        {"values-kagent.yaml": {"kagent": {"replicas": count, "apiKey": key, "rules": f"mode: {mode}\n"}}}
        for count, key, mode in ((1, "tulip", "safe"), (2, "tulips", "admin"))
    )
    (file,) = review(repo, old, new).json["unreviewed"]
    assert [line for line in file["lines"] if line.startswith("+")] == [
        "+  replicas: 2",
        "+kagent.apiKey: (not shown)",
        "+kagent.rules.mode: admin",
    ]
