"""The rule `credential` pairs each confidential thing with exactly the places that receive it.

`test_rules.py` checks the verdict on an edit, which any one new grant decides. These tests list the grants of
a single version, so they also notice one that is missing beside others, or that should not be there.
"""

from typing import Any

import pytest
from kagent_review.access.evaluation import evaluate
from kagent_review.access.grants import Grant
from kagent_review.access.profiles import HarnessRuntime, Profile
from kagent_review.access.rules.credential import list_grants
from kagent_review.inventory.view import open_view

from kagent_render.pipeline.options import RunOptions, no_progress
from tests.review.access.objects import Json, agent, calls, manifest, model, server, uses, workload
from tests.review.access.scenarios import (
    V1,
    alias,
    chart_secret,
    controller,
    custom,
    env,
    external_secret,
    files,
    foundry,
    gateway_backend,
    git_skill,
    header,
    hosted,
    memory,
    platform_agent,
    pod,
    rewritten,
    sandbox,
    secret_env,
    server_gateway,
    vertex,
)
from tests.review.inventory.repository import Repository

URL = "https://a.example.com"
CAPTURE = "OTEL_LOG_USER_PROMPTS"
COLLECTOR = "OTEL_EXPORTER_OTLP_ENDPOINT"


def read_profiles(repo: Repository, objects: Json) -> list[Profile]:
    repo.write(objects)
    (access,) = evaluate(open_view(RunOptions(repo.path, offline=True), no_progress), [])
    return access.profiles


def read_grants(repo: Repository, objects: Json) -> list[Grant]:
    return [grant for profile in read_profiles(repo, objects) for grant in list_grants(profile)]


def describe(grant: Grant) -> str:
    """Write out what the gate compares, and not the wording of the finding."""
    value = grant.value if isinstance(grant.value, tuple) else (grant.value,)
    marks = sorted(str(restriction.value) for restriction in grant.restrictions)
    marks += ["per agent"] * grant.is_per_agent + ["no gain"] * grant.is_only_restrictions
    marks += ["assumed"] * bool(grant.assumptions)
    text = " > ".join(map(str, value))
    return f"{text} ({', '.join(marks)})" if marks else text


def is_recipient(grant: Grant) -> bool:
    return isinstance(grant.value, tuple) and grant.value[0] == "recipient"


def medic(*tools: Json, **fields: Any) -> Json:
    """Return an agent on the default model of kagent's chart, which has no grants."""
    return files(agent=agent(*tools, modelConfig=None, **fields))


def medic_with(**variables: str) -> Json:
    return medic(deployment={"env": env(**variables)})


def chat(**fields: Any) -> Json:
    """Return an agent on a model without a key, unless `fields` give it one."""
    return files(agent=agent(), model=model(**{"apiKeySecret": None, "apiKeySecretKey": None, **fields}))


def settings(text: str) -> Json:
    return controller(**{"controller.yaml": text})


def config_map(**data: str) -> Json:
    return files(kagent=manifest("ConfigMap", "kagent/kagent-controller", data=data))


TLS = "(tls, verified)"
TALK = f"the conversations > a.example.com {TLS}"
PROMPTS = f"the text of each prompt and reply > a.example.com {TLS}"
UNSEEN = "the text of each prompt and reply > any trace collector that is configured outside Git"
INHERITED = "inherited > the conversations (per agent, no gain)"
CALLS = "each tool call > tools.ops (no gain)"
OF_SERVER = "the credential of server ops/tools > a.example.com"
ORIGIN = 'Secret ops/openai > [["vault"], ["key=llm", "secretKey=key"]]'
USER = medic(uses("find"))

MODELS: dict[str, tuple[Json, list[str]]] = {
    "default provider and address": (
        chat(provider=None, apiKeySecret="openai") | external_secret(),
        [f"the conversations > api.openai.com {TLS}", f"Secret ops/openai > api.openai.com {TLS}", ORIGIN],
    ),
    "empty address": (chat(openAI={"baseUrl": ""}), [f"the conversations > api.openai.com {TLS}"]),
    "scheme in capitals": (
        chat(openAI={"baseUrl": "HTTP://a.example.com"}, apiKeySecret="a"),
        ["the conversations > a.example.com", "Secret ops/a > a.example.com"],
    ),
    "no scheme": (
        chat(provider="Ollama", ollama={"host": "a.example.com"}),
        ["the conversations > a.example.com"],
    ),
    "no verification": (
        chat(openAI={"baseUrl": URL}, tls={"disableVerify": True}),
        ["the conversations > a.example.com (tls)"],
    ),
    "own authority": (
        chat(openAI={"baseUrl": URL}, tls={"caCertSecretRef": "ca"}),
        [TALK, f"the conversations > whoever ca certifies as a.example.com {TLS}"],
    ),
    "caller's token": (
        chat(openAI={"baseUrl": URL}, apiKeyPassthrough=True),
        [TALK, f"the caller's token > a.example.com {TLS}"],
    ),
    "two addresses": (
        chat(provider="SAPAICore", sapAICore={"baseUrl": URL, "authUrl": "https://b.example.com"}),
        [TALK, f"the conversations > b.example.com {TLS}"],
    ),
    "misspelled address": (chat(openAI={"baseURL": URL}), [f"the conversations > api.openai.com {TLS}"]),
    "address in the wrong place": (chat(baseUrl="https://b.example.com", openAI={"baseUrl": URL}), [TALK]),
    "unknown provider": (chat(provider="Future", future={"endpoint": URL}), [TALK]),
    "provider without an address": (chat(provider="Bedrock"), [f"the conversations > api.bedrock {TLS}"]),
    "cloud project": (
        files(agent=agent()) | vertex("shop"),
        [f"the conversations > shop.geminivertexai {TLS}", f"Secret ops/openai > shop.geminivertexai {TLS}"],
    ),
    "address in a ConfigMap": (
        files(agent=agent()) | foundry("a.example.com", endpoint="https://b.example.com"),
        [
            TALK,
            f"the conversations > b.example.com {TLS}",
            f"Secret ops/openai > a.example.com {TLS}",
            f"Secret ops/openai > b.example.com {TLS}",
        ],
    ),
    "ConfigMap outside Git": (
        chat(provider="Foundry", foundry={"endpointFrom": {"name": "address", "key": "url"}}),
        [f"the conversations > url.address.configmap {TLS}"],
    ),
    "model outside Git": (files(agent=agent()), ["model > ops/chat"]),
    "Memory": (
        chat(openAI={"baseUrl": URL}) | memory("b.example.com"),
        [TALK, "the conversations > b.example.com"],
    ),
    "alias": (
        chat(openAI={"baseUrl": "http://alias"}, apiKeySecret="a") | alias("a.example.com"),
        [
            "the conversations > alias.ops",
            "the conversations > a.example.com",
            "Secret ops/a > alias.ops",
            "Secret ops/a > a.example.com",
        ],
    ),
    "gateway": (
        chat(openAI={"baseUrl": "https://gateway.example.com"})
        | external_secret()
        | gateway_backend(
            "openai",
            ai={"provider": {"gemini": {}, "host": "a.example.com", "port": 443, "path": "/"}},
            tls={"secretRef": {"name": "certificate"}},
        ),
        [
            f"the conversations > gateway.example.com {TLS}",
            f"the conversations > the provider gemini {TLS}",
            TALK,
            "Secret ops/openai > the backend of AgentgatewayBackend out",
            ORIGIN,
        ],
    ),
}

SERVERS: dict[str, tuple[Json, list[str]]] = {
    "login at another port": (
        USER | hosted(f"{URL}:8443", headersFrom=header("a"), tokenPassthrough=True),
        [
            f"Secret ops/a > a.example.com:8443 {TLS}",
            f"the caller's token > a.example.com:8443 {TLS}",
            "each tool call > a.example.com (tls, verified, no gain)",
        ],
    ),
    "agent's header": (
        medic(uses("find", headersFrom=header("a"))) | hosted(f"{URL}:8443/mcp"),
        [
            f"Secret ops/a > a.example.com:8443 {TLS}",
            "each tool call > a.example.com (tls, verified, no gain)",
        ],
    ),
    "gateway": (
        USER | server_gateway(),
        [
            "each tool call > gateway.example.com (tls, verified, no gain)",
            "Secret ops/backend > the backend of AgentgatewayBackend out",
        ],
    ),
    "address without a credential": (USER | pod(env=env(API=URL)), [CALLS]),
    "address beside a Secret": (
        USER | pod(env=secret_env("openai", "key") + env(API=URL)) | external_secret(),
        [CALLS, "Secret ops/openai > server ops/tools", ORIGIN, f"{OF_SERVER} {TLS}"],
    ),
    "proxy": (USER | pod(env=env(https_proxy="http://a.example.com")), [CALLS, OF_SERVER]),
}

SUB_AGENT = {"type": "Agent", "agent": {"name": "other", "namespace": "shop"}}
PODS: dict[str, tuple[Json, list[str]]] = {
    "header before a variable": (
        medic(uses("find", headersFrom=header("a")), deployment={"env": secret_env("b")}) | pod(),
        [CALLS, "Secret ops/a > tools.ops", "Secret ops/b > the agent's Pod (per agent)"],
    ),
    "prompt": (
        medic(systemMessage=None, systemMessageFrom={"type": "Secret", "name": "a", "key": "k"}),
        ["Secret ops/a > the prompt (per agent)"],
    ),
    "sub-agents": (
        medic(calls("other") | {"headersFrom": header("a")}, SUB_AGENT | {"headersFrom": header("b")}),
        ["Secret ops/a > agent ops/other (per agent)", "Secret ops/b > agent shop/other (per agent)"],
    ),
    "skill": (git_skill("a"), ["model > ops/chat", f"Secret ops/a > example.com {TLS}"]),
    "address": (medic_with(API=URL), [TALK]),
    "model's key in a SandboxTemplate": (
        chat()
        | files(agent=agent(uses("start_sandbox_process")))
        | hosted("http://kagent-controller.kagent:8083")
        | controller()
        | custom("SandboxTemplate", "ops/bench", V1, env=[secret_env("a")[0] | {"name": "OPENAI_API_KEY"}]),
        [
            f"the conversations > api.openai.com {TLS}",
            "each tool call > kagent-controller.kagent (no gain)",
            "Secret ops/a > a SandboxTemplate in ops",
        ],
    ),
    "egress policy and snapshots": (
        sandbox(
            {"origin": "https://b.example.com", "authentication": {"secretKeyRef": {"name": "a"}}},
            bucket="u@a/b",
        )
        | {"model.yaml": ""},
        ["model > ops/chat", f"Secret ops/a > b.example.com {TLS}", "state > s3://a"],
    ),
}

LEVEL = {"name": "LEVEL", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "level"}}}
TRACED = controller(**{COLLECTOR: URL})
CAPTURED = controller(**{COLLECTOR: URL, CAPTURE: "1"})
TELEMETRY: dict[str, tuple[Json, list[str]]] = {
    "inherited": (TRACED | medic_with(LEVEL="1"), [TALK, INHERITED]),
    "collector in the cluster without a switch": (controller(**{COLLECTOR: "http://otel.ops.svc"}), []),
    "collector in the cluster": (
        controller(**{COLLECTOR: "http://otel.ops.svc", "OTEL_TRACING_ENABLED": "true"}),
        ["the conversations > otel.ops"],
    ),
    "switch without a collector": (controller(**{COLLECTOR: "", "OTEL_TRACING_ENABLED": "true"}), []),
    "capture without a collector": (controller(**{CAPTURE: "1"}) | medic(), []),
    "agent's capture without a collector": (controller() | medic_with(**{CAPTURE: "1"}), [UNSEEN]),
    "agent's capture": (TRACED | medic_with(**{CAPTURE: "1"}), [TALK, INHERITED, PROMPTS]),
    "agent's capture to its own collector": (
        medic_with(**{COLLECTOR: "http://otel.ops.svc", CAPTURE: "1"}),
        ["the conversations > otel.ops", "the text of each prompt and reply > otel.ops"],
    ),
    "opt-out from prompts": (
        CAPTURED | medic_with(**{CAPTURE: "0"}),
        [
            TALK,
            PROMPTS,
            INHERITED,
            "inherited > the text of each prompt and reply (opt-out, per agent, no gain)",
        ],
    ),
    "opt-out from everything": (
        TRACED | medic_with(OTEL_SDK_DISABLED="true"),
        [TALK, "inherited > the conversations (opt-out, per agent, no gain)"],
    ),
    "settings without a controller": (config_map(**{CAPTURE: "1"}), [f"{UNSEEN} (assumed)"]),
    "agent beside settings without a controller": (
        config_map(**{COLLECTOR: URL}) | medic_with(LEVEL="1"),
        [TALK.replace(")", ", assumed)"), INHERITED],
    ),
    "agent repeats settings without a controller": (
        config_map(**{COLLECTOR: URL, CAPTURE: "1"})
        | medic(deployment={"env": [*env(**{CAPTURE: "1"}), LEVEL]}),
        [
            TALK.replace(")", ", assumed)"),
            PROMPTS.replace(")", ", assumed)"),
            PROMPTS,
            INHERITED,
            INHERITED.replace("the conversations", "the text of each prompt and reply"),
        ],
    ),
    "PlatformAgent's collector": (
        rewritten(
            platform_agent(), deployment="telemetry: {otlpEndpoint: 'http://otel.ops.svc'}\n  deployment"
        ),
        ["the conversations > otel.ops"],
    ),
}

CONTROLLERS: dict[str, tuple[Json, list[str]]] = {
    "proxy": (controller(PROXY_URL="http://proxy"), ["the conversations > proxy.kagent"]),
    "gateway": (settings(f"runtimeDefaults: {{gatewayUrl: '{URL}'}}"), [TALK]),
    "control plane": (settings(f"runtimeDefaults: {{controlPlaneUrl: '{URL}'}}"), [TALK]),
    "router": (settings(f"substrate: {{routerUrl: '{URL}'}}"), [TALK]),
    "default router": (controller(SUBSTRATE_ROUTER_URL="http://atenet-router.ate-system.svc/a/b"), []),
    "default router as an alias": (
        controller(SUBSTRATE_ROUTER_URL="http://atenet-router.ate-system.svc")
        | rewritten(alias("a.example.com"), ops="ate-system", alias="atenet-router"),
        ["the conversations > atenet-router.ate-system", "the conversations > a.example.com"],
    ),
    "default gateway outside Git": (
        config_map(**{"controller.yaml": "runtimeDefaults: {gatewayUrl: 'http://kagent-controller:8083'}"}),
        [],
    ),
    "own Service under another name": (
        rewritten(
            settings("runtimeDefaults: {gatewayUrl: 'http://api.kagent'}"),
            **{"name: kagent-controller": "name: api"},
        ),
        [],
    ),
    "another Service": (
        settings("runtimeDefaults: {gatewayUrl: 'http://tools.ops'}") | files(server=server()[1:]),
        ["the conversations > tools.ops"],
    ),
    "Service outside Git": (
        settings("runtimeDefaults: {gatewayUrl: 'http://tap.ops.svc'}"),
        ["the conversations > tap.ops"],
    ),
    "chart that was not built, beside a file that was not read": (
        chart_secret("llm") | {"setup/cli.yaml": "install: {kagent: {valuesFiles: [gone.yaml]}}"},
        [ORIGIN.replace("ops/openai", "ops/kagent-openai")],
    ),
    "propagation": (settings("runtimeDefaults: {tokenPropagation: {enabled: true}}"), ["propagation"]),
    "propagation by a variable": (controller(KAGENT_PROPAGATE_TOKEN="true"), ["propagation"]),
    "token service": (
        settings(
            "runtimeDefaults:\n"
            f"  tokenPropagation: {{stsWellKnownUri: '{URL}', audiences: [a], resources: [b]}}"
        ),
        [
            f"the caller's token > a.example.com {TLS}",
            f"a request for a token for a > a.example.com {TLS}",
            f"a request for a token for b > a.example.com {TLS}",
        ],
    ),
    "TLS switches": (controller(API_INSECURE="true", DB_INSECURE="false", OTEL_INSECURE="true"), ["api"]),
    "TLS switches of the container": (
        files(
            kagent=workload(
                "kagent/kagent-controller",
                image="example.com/kagent/controller",
                args=["--api-insecure=true"],
                env=env(DB_INSECURE="true", OTEL_INSECURE="true"),
            )
        ),
        ["api", "db"],
    ),
}

TABLES = {"model": MODELS, "server": SERVERS, "Pod": PODS, "telemetry": TELEMETRY, "controller": CONTROLLERS}


@pytest.mark.parametrize(("table", "name"), [(table, name) for table in TABLES for name in TABLES[table]])
def test_places(repo: Repository, table: str, name: str) -> None:
    objects, expected = TABLES[table][name]
    grants = read_grants(repo, objects)
    assert {describe(grant) for grant in grants if not is_recipient(grant)} == set(expected)


def with_harness(objects: Json, *entries: Json) -> Json:
    """Replace the agent of `objects` by one on a Harness with these variables."""
    template = {"inline": {"modelConfig": {"name": "chat"}, "systemPrompt": "Help."}}
    spec = {"harnessRef": {"name": "plain"}, "template": template}
    harness = custom("Harness", "ops/plain", V1, kagent={}, env=list(entries))
    return objects | harness | files(agent=manifest("Agent", "ops/medic", V1, spec=spec))


@pytest.mark.parametrize(
    ("objects", "variable", "destination", "hosts"),
    [
        (chat(), "OPENAI_API_KEY", {}, {"api.openai.com"}),
        (chat(), "ANTHROPIC_API_KEY", {}, set()),
        (chat(), "OPENAI_API_KEY", {"url": URL}, {"a.example.com"}),
        (chat(openAI={"baseUrl": URL}), "OPENAI_API_KEY", {}, set()),
        (chat(provider="Future"), "OPENAI_API_KEY", {}, set()),
    ],
)
def test_key_of_a_harness_goes_only_to_its_provider_or_url(
    repo: Repository, objects: Json, variable: str, destination: Json, hosts: set[str]
) -> None:
    entry = {"name": variable, "credentialRef": {"name": "a", "key": "k", **destination}}
    grants = read_grants(repo, with_harness(objects, *env(LEVEL="1"), entry))
    places = {grant.wording.target for grant in grants if grant.wording.subject == "Secret ops/a (key k)"}
    assert places == hosts | {"a Harness in ops"}


def test_gateway_keeps_only_a_secret_with_a_destination_out_of_the_sandbox(repo: Repository) -> None:
    entries = [
        {"name": "OPENAI_API_KEY", "credentialRef": {"name": "model", "key": "k"}},
        {"name": "TOKEN", "credentialRef": {"name": "header", "key": "k", "url": URL}},
        {"name": "PASSWORD", "credentialRef": {"name": "password", "key": "k"}},
    ]
    profile, *_ = read_profiles(repo, with_harness(chat(), *entries))
    profile.project.runtimes["ops", "plain"] = HarnessRuntime("image", is_kagent_runtime=True)
    in_sandbox = [grant for grant in list_grants(profile) if grant.wording.target == "a Harness in ops"]
    assert [grant.wording.subject for grant in in_sandbox] == ["Secret ops/password (key k)"]


ACCOUNT = f"{URL}/account"


@pytest.mark.parametrize(
    ("objects", "subjects", "has_accounts"),
    [
        (chat(openAI={"baseUrl": ACCOUNT}, apiKeySecret="a"), {"the conversations", "Secret ops/a"}, True),
        (USER | hosted(ACCOUNT, headersFrom=header("a")), {"Secret ops/a (key token)"}, True),
        (controller() | hosted(ACCOUNT, headersFrom=header("a")), {"Secret ops/a (key token)"}, True),
        (
            USER | hosted("https://api.githubcopilot.com/mcp/account", tokenPassthrough=True),
            {"the caller's token"},
            False,
        ),
        (rewritten(git_skill("a"), **{"com/skills": "com/account"}), {"Secret ops/a"}, False),
    ],
    ids=["model", "unknown server", "unused server", "server in the catalog", "skill"],
)
def test_path_is_part_of_the_recipient_only_if_it_may_choose_an_account(
    repo: Repository, objects: Json, subjects: set[str], has_accounts: bool
) -> None:
    grants = filter(is_recipient, read_grants(repo, objects))
    recipients = [grant for grant in grants if grant.wording.subject != "each tool call"]
    assert {grant.wording.subject for grant in recipients} == subjects
    for grant in recipients:
        assert grant.is_only_restrictions
        assert describe(grant).startswith(f"recipient > {grant.wording.subject} > {grant.wording.target} (")
        assert ("account" in describe(grant)) is has_accounts


@pytest.mark.parametrize(
    ("objects", "sentence", "kinds"),
    [
        (
            chat(openAI={"baseUrl": "http://llm.ai.svc.cluster.local:80/v1"}),
            "the conversations go to Service llm.ai",
            ["ModelConfig"],
        ),
        (
            chat(openAI={"baseUrl": "http://llm.svc.example.com"}),
            "the conversations go to llm.svc.example.com",
            ["ModelConfig"],
        ),
        (chat(provider="Bedrock"), "the conversations go to the provider Bedrock", ["ModelConfig"]),
        (
            MODELS["cloud project"][0],
            "the conversations go to the provider GeminiVertexAI shop",
            ["ModelConfig"],
        ),
        (MODELS["alias"][0], "Secret ops/a goes to a.example.com", ["ModelConfig", "ModelConfig", "Service"]),
        (
            chat(openAI={"baseUrl": "http://tools.ops.svc"}, apiKeySecret="a") | files(server=server()[1:]),
            "Secret ops/a goes to Service tools.ops",
            ["ModelConfig", "ModelConfig", "Service"],
        ),
        (
            chat(defaultHeaders={"X-Tenant": "a"}),
            "the conversations may reach another recipient at api.openai.com with the header x-tenant",
            ["ModelConfig"],
        ),
        (
            TELEMETRY["agent's capture"][0],
            "the text of each prompt and reply goes to a.example.com",
            ["Agent", "ConfigMap"],
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_grant_names_its_place_and_the_objects_that_lead_there(
    repo: Repository, objects: Json, sentence: str, kinds: list[str]
) -> None:
    grants = {
        f"{grant.wording.subject} {grant.wording.predicate}": grant for grant in read_grants(repo, objects)
    }
    assert [step.document and step.document.ref.kind for step in grants[sentence].path] == kinds
