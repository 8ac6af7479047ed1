"""What a Harness's variables let a sandbox reach, and where its Secrets go."""

from __future__ import annotations

from typing import Any

import pytest

from tests.acceptance.project import HARNESS, PROPOSAL_API, REVIEWER, Project
from tests.git_repositories import commit_all
from tests.running import run, tree

SECRET = {"name": "platform", "key": "token"}
DESTINATION = {"url": "https://one.example.com", "header": "X-Token"}


def refer(project: Project, variable: str, **fields: str) -> None:
    project.edit(HARNESS, "spec.env", [{"name": variable, "credentialRef": SECRET | fields}])


def reaches(project: Project, sandbox: str = "/") -> Any:
    return project.lock()["sandboxes"][sandbox]["reaches"]


@pytest.mark.parametrize(
    ("provider", "variable", "host", "header"),
    [
        ("Anthropic", "ANTHROPIC_API_KEY", "api.anthropic.com", "x-api-key"),
        ("Gemini", "GOOGLE_API_KEY", "generativelanguage.googleapis.com", "x-goog-api-key"),
    ],
)
def test_model_key_goes_only_to_sandboxes_that_call_its_provider(
    project: Project, provider: str, variable: str, host: str, header: str
) -> None:
    refer(project, variable)
    field = "spec.env[0].credentialRef"
    assert project.severities(field) == ["info"]
    project.add(PROPOSAL_API, "ModelConfig", "second", spec={"provider": provider, "model": "m"})
    project.edit(REVIEWER, "spec.modelConfig.name", "second")
    assert project.severities(field) == []
    project.render("--strict")
    assert reaches(project, "/reviewer")[f"https://{host}:443"][header]["secret"] == "platform/token"
    assert variable in project.variables("reviewer")
    assert variable not in project.variables()
    assert "platform" not in str(project.lock()["sandboxes"]["/"])


def test_secret_goes_to_its_origin_and_its_value_nowhere(project: Project) -> None:
    refer(project, "TOKEN", url="https://api.openai.com:8443", header="X-Token", prefix="Key ")
    project.add("v1", "Secret", "platform", stringData={"token": "tulip"})
    report = project.render()
    header = {"prefix": "Key ", "secret": "platform/token", "env": "TOKEN"}
    assert reaches(project)["https://api.openai.com:8443"] == {"x-token": header}
    assert "x-token" not in reaches(project)["https://api.openai.com:443"]
    assert project.variables()["TOKEN"] == "kagent-credential-injected"
    assert "tulip" not in str([report, tree(project.root / "rendered")])


@pytest.mark.parametrize(
    ("fields", "reason", "below"),
    [
        ({}, "CredentialUnsupported", ""),
        ({"url": "https://one.example.com"}, "InvalidSpec", ""),
        ({"header": "X-Token"}, "InvalidSpec", ""),
        ({"prefix": "Bearer "}, "InvalidSpec", ""),
        (DESTINATION | {"url": "https://*.example.com"}, "InvalidSpec", ".url"),
        (DESTINATION | {"url": "https://10.0.0.1"}, "InvalidSpec", ".url"),
        (DESTINATION | {"url": "https://one.example.com/path"}, "InvalidSpec", ".url"),
        (DESTINATION | {"header": "Host"}, "InvalidSpec", ".header"),
        (DESTINATION | {"header": "Proxy-Connection"}, "CredentialUnsupported", ".header"),
        (DESTINATION | {"name": "other/secret"}, "CredentialUnsupported", ""),
        ({"url": "https://api.openai.com", "header": "Authorization"}, "CredentialUnsupported", ""),
    ],
)
def test_secret_that_the_gateway_cannot_deliver(
    project: Project, fields: dict[str, str], reason: str, below: str
) -> None:
    refer(project, "DB_PASSWORD", **fields)
    error = project.refuse()
    assert (error["reason"], error["field"]) == (reason, f"spec.env[0].credentialRef{below}")


@pytest.mark.parametrize("is_model_key", [False, True])
def test_review_stops_a_new_destination(project: Project, is_model_key: bool) -> None:
    for url in ("https://one.example.com", "https://two.example.com"):
        if is_model_key:
            refer(project, "OPENAI_API_KEY")
            project.use_engine("python", url)
        else:
            refer(project, "TOKEN", url=url, header="X-Token")
        project.render()
        commit_all(project.root)
    review = run("diff", "--offline", "--fail-on", "credential", "HEAD~", "HEAD", cwd=project.root)
    assert review.status == 1
    assert "Secret agent-team/platform (key token)" in " ".join(review.out.split())


def test_collector_is_allowed(project: Project) -> None:
    url = "http://collector.monitoring.svc.cluster.local:4317"
    project.edit(HARNESS, "spec.env", [{"name": "OTEL_EXPORTER_OTLP_ENDPOINT", "value": url}])
    project.render("--strict")
    assert url in reaches(project)
    assert url in reaches(project, "/reviewer")


@pytest.mark.parametrize(
    ("name", "value", "severities"),
    [
        ("HTTPS_PROXY", "http://proxy.example.com:3128", ["warning"]),
        ("all_proxy", "proxy.example.com:3128", ["warning"]),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "collector.example.com:4317", ["warning"]),
        ("OPENAI_BASE_URL", "https://models.example.com/v1", ["warning"]),
        ("HANDBOOK", "https://wiki.example.com", ["info"]),
        ("OPENAI_BASE_URL", "https://api.openai.com/v1", []),
        ("NO_PROXY", "example.com", []),
    ],
)
def test_host_that_is_not_allowed_is_reported(
    project: Project, name: str, value: str, severities: list[str]
) -> None:
    project.edit(HARNESS, "spec.env", [{"name": name, "value": value}])
    diagnostics = project.render()["diagnostics"]
    assert [found["severity"] for found in diagnostics if found["field"] == "spec.env[0].value"] == severities
    assert "example.com" not in str(reaches(project))
