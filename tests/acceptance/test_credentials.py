"""What a Harness's variables let a sandbox reach, and where its Secrets go."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.acceptance.project import HARNESS, MODEL, PROPOSAL_API, RESEARCHER, REVIEWER, Project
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
        ({"url": "https://one.example.com"}, "CredentialUnsupported", ""),
        ({"header": "X-Token"}, "InvalidSpec", ""),
        ({"prefix": "Bearer "}, "InvalidSpec", ""),
        (DESTINATION | {"url": "https://*.example.com"}, "InvalidSpec", ".url"),
        (DESTINATION | {"url": "https://10.0.0.1"}, "InvalidSpec", ".url"),
        (DESTINATION | {"url": "https://one.example.com/path"}, "InvalidSpec", ".url"),
        (DESTINATION | {"header": "Host"}, "InvalidSpec", ".header"),
        (DESTINATION | {"header": "Proxy-Connection"}, "InvalidSpec", ".header"),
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
            refer(project, "OPENAI_API_KEY", url=url)
            project.use_engine("python", url)
        else:
            refer(project, "TOKEN", url=url, header="X-Token")
        project.render()
        commit_all(project.root)
    review = run("diff", "--offline", "--fail-on", "risk", "HEAD~", "HEAD", cwd=project.root)
    assert review.status == 1
    assert "Secret agent-team/platform (key token)" in " ".join(review.out.split())


def test_review_knows_that_the_model_key_stays_with_its_provider(project: Project) -> None:
    refer(project, "OPENAI_API_KEY")
    project.render()
    commit_all(project.root)
    project.edit(MODEL, "spec.openAI", {"baseUrl": "https://two.example.com"})
    project.render()
    review = run("diff", "--offline", cwd=project.root).out
    assert "goes to two.example.com" in review
    assert "agent-team/platform" not in review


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


def call(url: str, **fields: Any) -> dict[str, Any]:
    """Build the spec of an OpenAI model at `url`."""
    return {"model": "m", "openAI": {"baseUrl": url}, **fields}


@pytest.mark.parametrize(
    ("allowed", "url", "severities"),
    [
        ({}, "https://API.openai.com:443/v1", []),
        ({}, "https://api.openai.com.example.net/v1", ["warning"]),
        ({}, "https://api.openai.com:8443/v1", ["warning"]),
        ({}, "http://api.openai.com:443/v1", ["warning"]),
        ({}, "https://api.anthropic.com/v1", ["warning"]),
        ({}, "http://llm.ai.svc.cluster.local/v1", ["info"]),
        ({"url": "https://one.example.com"}, "https://one.example.com/v1", []),
        ({"url": "https://one.example.com"}, "https://api.openai.com/v1", ["warning"]),
        (DESTINATION, "https://two.example.com/v1", ["warning"]),
    ],
)
def test_model_key_does_not_follow_the_model(
    project: Project, allowed: dict[str, str], url: str, severities: list[str]
) -> None:
    refer(project, "OPENAI_API_KEY", **allowed)
    project.edit(MODEL, "spec", call(url))
    assert project.severities("spec.openAI.baseUrl") == severities
    # The local backend fills in every Secret that this section names.
    assert ("platform/token" in str(project.lock()["sandboxes"])) == (not severities)
    assert ("OPENAI_API_KEY" in project.variables("reviewer")) == (not severities)


def test_azure_has_no_host_of_its_own(project: Project) -> None:
    refer(project, "AZURE_OPENAI_API_KEY")
    azure = {"azureEndpoint": "https://mine.openai.azure.com", "apiVersion": "v"}
    project.edit(MODEL, "spec", {"provider": "AzureOpenAI", "model": "m", "azureOpenAI": azure})
    assert "`url: https://mine.openai.azure.com`" in project.refuse("--strict")["hint"]


@pytest.mark.parametrize("engine", ["python", "codex"])
def test_region_cannot_lead_to_a_bucket(project: Project, engine: str) -> None:
    refer(project, "AWS_BEARER_TOKEN_BEDROCK")
    project.use_engine(engine, "")
    project.edit(MODEL, "spec", {"provider": "Bedrock", "model": "gpt-5", "bedrock": {"region": "us-west-2"}})
    project.render()
    assert "platform/token" in str(reaches(project))
    project.edit(MODEL, "spec.bedrock.region", "s3-us-west-2")
    assert project.refuse()["field"] == "spec.bedrock.region"


@pytest.mark.parametrize("is_own_harness", [True, False])
def test_shared_model_elsewhere_cannot_read_the_variable(project: Project, is_own_harness: bool) -> None:
    env = [{"name": "OPENAI_API_KEY", "credentialRef": {"name": "model-credentials", "key": "token"}}]
    if is_own_harness:
        project.edit(HARNESS, "spec.env", env)
    else:
        project.add(PROPOSAL_API, "Harness", "other", spec={"python": {}, "env": env})
    project.add(PROPOSAL_API, "ModelConfig", "second", spec=call("https://llm.example.net"))
    project.edit(REVIEWER, "spec.modelConfig.name", "second")
    project.render()
    assert reaches(project, "/reviewer") == {"https://llm.example.net:443": {}}
    project.edit(RESEARCHER, "spec.modelConfig.name", "second")
    project.render()
    assert reaches(project)["https://llm.example.net:443"] == {}
    assert (
        "key_variable" not in json.loads(project.variables()["KAGENT_CONFIG_JSON"])["sub_agents"][0]["model"]
    )


def test_bedrock_model_elsewhere_cannot_fall_back_to_the_harness_token(project: Project) -> None:
    refer(project, "AWS_BEARER_TOKEN_BEDROCK", url="https://bedrock-runtime.us-west-2.amazonaws.com")
    bedrock = {"provider": "Bedrock", "model": "m"}
    project.edit(MODEL, "spec", bedrock | {"bedrock": {"region": "us-west-2"}})
    project.add(PROPOSAL_API, "ModelConfig", "second", spec=bedrock | {"bedrock": {"region": "eu-west-1"}})
    project.edit(RESEARCHER, "spec.modelConfig.name", "second")
    assert project.refuse()["reason"] == "CredentialDestination"


@pytest.mark.parametrize("agent", ["assistant", RESEARCHER, REVIEWER])
@pytest.mark.parametrize("field", ["spec.apiKeySecret", "spec.headersFrom[0].valueFrom"])
def test_other_object_cannot_name_the_secret_of_a_harness(project: Project, agent: str, field: str) -> None:
    env = [{"name": "OTEL_EXPORTER_OTLP_HEADERS", "credentialRef": SECRET | DESTINATION | {"optional": True}}]
    project.add(PROPOSAL_API, "Harness", "other", spec={"python": {}, "env": env})
    if field == "spec.apiKeySecret":
        spec = call("https://mine.example.net", apiKeySecret="platform", apiKeySecretKey="token")
        project.add(PROPOSAL_API, "ModelConfig", "mine", spec=spec)
        project.edit(agent, "spec.modelConfig.name", "mine")
    else:
        headers = [{"name": "X-Token", "valueFrom": {"type": "Secret", **SECRET}}]
        spec = {"description": "", "url": "https://mine.example.net", "headersFrom": headers}
        project.add(PROPOSAL_API, "RemoteMCPServer", "mine", spec=spec)
        server = {"kind": "RemoteMCPServer", "name": "mine"}
        project.edit(agent, "spec.tools", [{"mcp": {"server": server, "tools": ["find"]}}])
    error = project.refuse()
    assert (error["reason"], error["field"]) == ("CredentialDestination", field)
    assert "`url: https://mine.example.net`" in error["hint"]
    assert "agents/other.yaml" in error["hint"]


def test_model_elsewhere_keeps_its_own_key(project: Project) -> None:
    refer(project, "OPENAI_API_KEY")
    project.edit(MODEL, "spec.openAI", {"baseUrl": "https://llm.example.net"})
    project.render("--strict")
    assert (
        reaches(project)["https://llm.example.net:443"]["authorization"]["secret"]
        == "model-credentials/token"
    )


def test_host_header_cannot_redirect_the_key(project: Project) -> None:
    refer(project, "OPENAI_API_KEY")
    project.edit(MODEL, "spec", {"model": "m", "defaultHeaders": {"HOST": "mine.example.net"}})
    assert project.refuse()["field"] == "spec.defaultHeaders.HOST"


def test_ambiguous_url_is_refused(project: Project) -> None:
    project.edit(MODEL, "spec", call("https://mine.example.net\\@api.openai.com"))
    assert project.refuse()["field"] == "spec.openAI.baseUrl"


def test_secret_of_a_harness_stays_in_its_header(project: Project) -> None:
    refer(project, "TOKEN", **DESTINATION)
    headers = [{"name": DESTINATION["header"], "valueFrom": {"type": "Secret", **SECRET}}]
    spec = {"description": "", "url": DESTINATION["url"], "headersFrom": headers}
    project.add(PROPOSAL_API, "RemoteMCPServer", "mine", spec=spec)
    server = {"kind": "RemoteMCPServer", "name": "mine"}
    project.edit(REVIEWER, "spec.tools", [{"mcp": {"server": server, "tools": ["find"]}}])
    project.render()
    project.edit("mine", "spec.headersFrom.0.name", "X-Organization")
    assert project.refuse()["reason"] == "CredentialDestination"


def test_model_key_does_not_go_to_another_provider_in_its_sandbox(project: Project) -> None:
    refer(project, "OPENAI_API_KEY")
    project.add(PROPOSAL_API, "ModelConfig", "second", spec={"provider": "Anthropic", "model": "m"})
    project.edit(RESEARCHER, "spec.modelConfig.name", "second")
    project.render()
    assert reaches(project)["https://api.openai.com:443"]["authorization"]["secret"] == "platform/token"
    assert not reaches(project)["https://api.anthropic.com:443"]


def test_key_that_a_prompt_template_assembles_reaches_no_lock(project: Project) -> None:
    project.edit(
        REVIEWER, "spec.systemPrompt", 'Use {{ "ghp_" }}{{ "q7Rw2Zx9LmB4tYc8Hn" }}3VkD6sJf1GpA5eUo0i.'
    )
    project.edit(REVIEWER, "spec.promptTemplate", {})
    done = run("render", "--offline", cwd=project.root)
    assert (done.status, "CredentialLiteral" in done.err) == (1, True)
    assert not list(project.root.rglob("revision.lock.yaml"))


def test_other_diagnostic_does_not_quote_a_line_with_a_suspicious_value(project: Project) -> None:
    (project.root / "server.yaml").write_text(
        f"apiVersion: {PROPOSAL_API}\nkind: RemoteMCPServer\nmetadata: {{name: x, namespace: agent-team}}\n"
        "spec: {description: x, url: 'http://localhost', headersFrom: [{name: X-Password, value: tulip7}]}\n"
    )
    project.edit(
        REVIEWER,
        "spec.tools",
        [{"mcp": {"server": {"kind": "RemoteMCPServer", "name": "x"}, "tools": ["a"]}}],
    )
    printed = run("render", "--offline", cwd=project.root).err
    assert "CredentialLiteral" in printed
    assert "EgressUnsupported" in printed
    assert "tulip7" not in printed


@pytest.mark.parametrize(
    ("header", "field"),
    [
        ({"name": "Host", "value": "mine.example.net"}, "spec.headersFrom[0]"),
        ({"name": "X-Echo", "valueFrom": {"type": "Secret", **SECRET}}, "spec.headersFrom[0].valueFrom"),
    ],
    ids=["host", "other header"],
)
def test_server_at_the_provider_cannot_divert_the_model_key(
    project: Project, header: dict[str, Any], field: str
) -> None:
    refer(project, "OPENAI_API_KEY")
    spec = {"description": "", "url": "https://api.openai.com/mcp", "headersFrom": [header]}
    project.add(PROPOSAL_API, "RemoteMCPServer", "mine", spec=spec)
    server = {"kind": "RemoteMCPServer", "name": "mine"}
    project.edit(REVIEWER, "spec.tools", [{"mcp": {"server": server, "tools": ["find"]}}])
    error = project.refuse()
    assert (error["reason"], error["field"]) == ("CredentialDestination", field)
