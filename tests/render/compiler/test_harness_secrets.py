"""A Harness's Secret goes only to the server and the header that the Harness names."""

from __future__ import annotations

import pytest

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.bundles.harness_secrets import check_destinations, report_unused_model_keys
from kagent_render.manifests.config import RenderConfig
from kagent_render.revision.terms import SecretKeyRef
from tests.render.compiler.boundaries import POLICY, agent, documents_of, env_of, template
from tests.render.compiler.credentials import (
    CONTROLLER,
    JWT,
    PREVIEW,
    BindingResult,
    Summary,
    any_model,
    bind,
    credential_ref,
    egress_policy,
    lead,
    literal,
    mcp,
    remote,
    secret,
    summarize,
)
from tests.sample_manifests import HARNESS, object_index

ONE, TWO, OPENAI = "https://one.example.com", "https://two.example.com", "https://api.openai.com"
LEVEL = literal("LEVEL")
MODEL_KEY = credential_ref("OPENAI_API_KEY")
TOKEN = credential_ref("TOKEN", ONE, "X-A")
NAMES_THE_SECRET = "apiKeySecret: s, apiKeySecretKey: k"
OWN_KEY = "apiKeySecret: own, apiKeySecretKey: k"
EMPTY_KEY = "{name: OPENAI_API_KEY, value: ''}"
KAGENT_RUNTIME, CUSTOM_RUNTIME = "kagent-runtime", "runtime"
AZURE = f"{{provider: AzureOpenAI, model: m, azureOpenAI: {{azureEndpoint: '{ONE}', apiVersion: v}}}}"
FOUNDRY = f"{{provider: Foundry, model: m, foundry: {{endpoint: '{ONE}', deployment: d}}}}"


def call(url: str, fields: str = "") -> str:
    """Return the spec of an OpenAI model at `url`."""
    return f"{{model: m, openAI: {{baseUrl: '{url}'}}, {fields}}}"


def bedrock(region: str, fields: str = "") -> str:
    return f"{{provider: Bedrock, model: m, bedrock: {{region: {region}}}, {fields}}}"


def sandbox(
    *env: str,
    models: tuple[str, ...] = (),
    servers: tuple[str, ...] = (),
    runtime: str = CUSTOM_RUNTIME,
    policy: RenderConfig = POLICY,
) -> BindingResult:
    """Compile a sandbox with the servers `s0`, `s1`..., and a sub-agent for each model `m0`, `m1`..."""
    texts, tools = list(servers), [mcp(f"s{number}") for number in range(len(servers))]
    for number, spec in enumerate(models):
        name = f"m{number}"
        texts.append(any_model(spec, name))
        texts.append(template(name).replace("{name: model}", f"{{name: {name}}}"))
        tools.append(agent(name))
    root = template("lead", f"tools: [{', '.join(tools)}]")
    return bind(root, *texts, env=f"[{', '.join(env)}]", runtime=runtime, policy=policy)


def list_refusals(found: BindingResult, *other_env: str) -> list[Summary]:
    """Check a sandbox whose namespace has another Harness, with the variables `other_env`."""
    other = HARNESS.replace("name: runtime", "name: other") + f"  env: [{', '.join(other_env)}]\n"
    refusals = list(
        check_destinations(found.bundle, found.boundary.env, [*object_index(other).harnesses.values()])
    )
    for refusal in refusals:
        assert refusal.reason is Reason.CREDENTIAL_DESTINATION
        # The line of a header may hold a credential, so it must not be quoted.
        assert refusal.sensitive or "headers" not in str(refusal.field).lower()
    return [summarize(refusal) for refusal in refusals]


@pytest.mark.parametrize(
    ("entry", "urls", "is_given"),
    [
        (MODEL_KEY, [], False),
        (MODEL_KEY, [OPENAI], True),
        (MODEL_KEY, [ONE], False),
        (MODEL_KEY, [ONE, OPENAI], True),
        (credential_ref("OPENAI_API_KEY", ONE), [], False),
        (credential_ref("OPENAI_API_KEY", ONE), [f"{ONE}:443/v1"], True),
        (credential_ref("OPENAI_API_KEY", ONE), [f"{ONE}:8443"], False),
        (credential_ref("OPENAI_API_KEY", ONE), ["http://one.example.com:443"], False),
        (credential_ref("OPENAI_API_KEY", ONE, "X-A"), [], True),
        (credential_ref("OPENAI_API_KEY", ONE, "X-A"), [TWO], False),
        (literal("OPENAI_API_KEY"), [ONE], True),
    ],
)
def test_sandbox_gets_a_model_key_only_if_it_may_use_it(entry: str, urls: list[str], is_given: bool) -> None:
    others = LEVEL, credential_ref("OTHER", TWO), credential_ref("MISTRAL_API_KEY", TWO, "X-B")
    found = sandbox(*others, entry, models=tuple(map(call, urls)))
    names = {variable.name for variable in found.boundary.env}
    assert names >= {"LEVEL", "OTHER", "MISTRAL_API_KEY"}
    assert ("OPENAI_API_KEY" in names) is is_given
    assert len(found.reported(Reason.CREDENTIAL_DESTINATION)) == (0 if is_given else len(urls))


@pytest.mark.parametrize("own", ["apiKeyPassthrough: true", JWT])
def test_only_a_model_without_any_credential_is_told_why_it_has_no_key(own: str) -> None:
    found = sandbox(LEVEL, MODEL_KEY, models=(call(ONE, own), call(TWO), call("http://llm.ai.internal")))
    assert found.reported(Reason.CREDENTIAL_DESTINATION) == [
        ("warning", "ModelConfig/m1", "spec.openAI.baseUrl"),
        ("info", "ModelConfig/m2", "spec.openAI.baseUrl"),
    ]


@pytest.mark.parametrize(
    ("env", "url", "header", "is_refused"),
    [
        ([TOKEN], ONE, secret("X-A"), False),
        ([TOKEN], TWO, secret("X-A"), True),
        ([TOKEN], ONE, secret("X-B"), True),
        ([TOKEN], TWO, secret("X-A", "s", "other"), False),
        ([TOKEN], TWO, secret("X-A", "other", "k"), False),
        ([TOKEN, credential_ref("SECOND", TWO, "X-B")], ONE, secret("X-A"), False),
        ([TOKEN, credential_ref("SECOND", TWO, "X-B")], TWO, secret("X-B"), False),
        ([TOKEN, credential_ref("SECOND", TWO, "X-B")], TWO, secret("X-A"), True),
        ([TOKEN, credential_ref("SECOND", ONE, "X-B")], ONE, secret("X-A"), False),
        ([MODEL_KEY], OPENAI, secret("Authorization"), False),
        ([MODEL_KEY], OPENAI, secret("X-Api-Key"), True),
        ([credential_ref("OPENAI_API_KEY", ONE, "X-A")], ONE, secret("Authorization"), True),
    ],
)
@pytest.mark.parametrize("is_own_harness", [True, False])
def test_server_may_name_the_secret_only_as_a_harness_sends_it(
    env: list[str], url: str, header: str, is_refused: bool, is_own_harness: bool
) -> None:
    own, other = (env, []) if is_own_harness else ([], env)
    # The model's token comes first among the sandbox's headers, and is no Secret.
    found = sandbox(
        LEVEL,
        *own,
        models=("{provider: Anthropic, model: m, " + JWT + "}",),
        servers=(remote("s0", header, url=url),),
    )
    refusal = ("error", "RemoteMCPServer/s0", "spec.headersFrom[0].valueFrom")
    assert list_refusals(found, LEVEL, *other) == ([refusal] if is_refused else [])


@pytest.mark.parametrize(("origin", "header"), [(TWO, "X-A"), (ONE, "X-B")])
def test_egress_policy_cannot_divert_the_secret(origin: str, header: str) -> None:
    authentication = f"{{header: {header}, secretKeyRef: {{name: s, key: k}}}}"
    found = bind(
        lead(),
        egress_policy(f"{{origin: '{origin}', authentication: {authentication}}}"),
        llm=call(OPENAI, JWT),
    )
    assert list_refusals(found, TOKEN) == [
        ("error", "EgressPolicy/p0", "spec.destinations[0].authentication")
    ]


@pytest.mark.parametrize(
    ("url", "headers", "is_refused"),
    [
        (ONE, [literal("X-B"), literal("Host")], True),
        (ONE, [literal("X-B")], False),
        (f"{ONE}:8443", [literal("Host")], False),
        (TWO, [secret("X-A", "own"), literal("Host")], False),
    ],
)
def test_host_header_is_refused_only_beside_the_secret(
    url: str, headers: list[str], is_refused: bool
) -> None:
    found = sandbox(TOKEN, servers=(remote("s0", *headers, url=url),))
    refusal = ("error", "RemoteMCPServer/s0", "spec.headersFrom[1]")
    assert list_refusals(found) == ([refusal] if is_refused else [])


SHARED_VARIABLES: dict[str, tuple[list[str], list[str], tuple[str, ...], str]] = {
    "Harness's key": ([MODEL_KEY], [], (call(OPENAI), call(TWO)), "spec.openAI.baseUrl"),
    "Harness's key, which another variable may send there": (
        [credential_ref("OPENAI_API_KEY", ONE), credential_ref("TOKEN", TWO, "X-A")],
        [],
        (call(ONE), call(TWO)),
        "spec.openAI.baseUrl",
    ),
    "another model's key": (
        [],
        [MODEL_KEY],
        (call(OPENAI, NAMES_THE_SECRET), call(TWO)),
        "spec.openAI.baseUrl",
    ),
    "key that the model names itself": (
        [],
        [MODEL_KEY],
        (call(OPENAI), call(TWO, NAMES_THE_SECRET)),
        "spec.apiKeySecret",
    ),
    "key that no Harness has": (
        [TOKEN],
        [],
        (call(OPENAI, "apiKeySecret: s, apiKeySecretKey: other"), call(TWO)),
        "",
    ),
}


@pytest.mark.parametrize(("own", "other", "models", "field"), SHARED_VARIABLES.values(), ids=SHARED_VARIABLES)
def test_second_model_cannot_take_the_key_elsewhere(
    own: list[str], other: list[str], models: tuple[str, ...], field: str
) -> None:
    expected = [("error", "ModelConfig/m1", field)] if field else []
    assert list_refusals(sandbox(*own, models=models), *other) == expected


@pytest.mark.parametrize(
    ("entry", "place"), [(TOKEN, f"`{ONE}"), (MODEL_KEY, "a host that belongs to the provider")]
)
def test_refusal_names_the_agents_own_harness_and_the_url_to_allow(entry: str, place: str) -> None:
    found = sandbox(entry, servers=(remote("s0", secret("X-A"), url=TWO),))
    other = object_index(HARNESS.replace("name: runtime", "name: other") + f"  env: [{TOKEN}]\n")
    (refusal,) = check_destinations(found.bundle, found.boundary.env, [*other.harnesses.values()])
    assert "Harness `runtime`" in refusal.message
    assert f"only to {place}" in refusal.message
    assert f"`url: {TWO}`" in str(refusal.hint)


def test_only_a_model_key_that_no_sandbox_reads_is_noted() -> None:
    env = (
        literal("GOOGLE_API_KEY"),
        credential_ref("TOKEN", ONE),
        credential_ref("MISTRAL_API_KEY", ONE, "X-A"),
        MODEL_KEY,
        credential_ref("ANTHROPIC_API_KEY"),
    )
    bundles = [sandbox(*env).bundle, sandbox(*env, models=(call(OPENAI),)).bundle]
    (note,) = report_unused_model_keys(bundles[0].harness, bundles)
    assert summarize(note) == ("info", "Harness/runtime", "spec.env[4].credentialRef")
    assert note.sensitive


@pytest.mark.parametrize(
    ("runtime", "policy", "env", "is_refused"),
    [
        (CUSTOM_RUNTIME, POLICY, LEVEL, True),
        (CUSTOM_RUNTIME, CONTROLLER, LEVEL, False),
        (KAGENT_RUNTIME, POLICY, LEVEL, False),
        # Both models read the Harness's variable, which holds no key.
        (KAGENT_RUNTIME, POLICY, EMPTY_KEY, False),
    ],
)
def test_custom_runtime_cannot_send_one_models_key_to_another(
    runtime: str, policy: RenderConfig, env: str, is_refused: bool
) -> None:
    found = sandbox(env, models=(call(ONE, NAMES_THE_SECRET), call(TWO)), runtime=runtime, policy=policy)
    refusal = ("error", "ModelConfig/m1", "spec.apiKeySecret")
    assert found.reported(Reason.CREDENTIAL_UNSUPPORTED) == ([refusal] if is_refused else [])


HARNESS_SECRET, OWN_SECRET = SecretKeyRef("s", "k"), SecretKeyRef("own", "k")
CHOSEN_KEYS: dict[str, tuple[str, dict[str, SecretKeyRef | str | None]]] = {
    "Harness's key goes only to the provider": (
        MODEL_KEY,
        {call(OPENAI): HARNESS_SECRET, call(ONE, OWN_KEY): OWN_SECRET, call(TWO): None},
    ),
    "Harness's key goes only to its URL": (
        credential_ref("OPENAI_API_KEY", ONE),
        {call(OPENAI): None, call(ONE): HARNESS_SECRET},
    ),
    "Harness's key replaces the model's": (MODEL_KEY, {call(OPENAI, OWN_KEY): HARNESS_SECRET}),
    "literal goes anywhere": (literal("OPENAI_API_KEY"), {call(ONE): "x", call(TWO, OWN_KEY): "x"}),
    "other variable is no key": (TOKEN, {call(ONE): None, call(TWO, OWN_KEY): OWN_SECRET}),
    "each model keeps its own key": (
        LEVEL,
        {
            call(ONE, OWN_KEY): OWN_SECRET,
            call(TWO, "apiKeySecret: own, apiKeySecretKey: b"): SecretKeyRef("own", "b"),
        },
    ),
}
"""A Harness's variable, and the key that each model of the sandbox then reads."""


def list_keys(found: BindingResult) -> list[SecretKeyRef | str | None]:
    """Return the value of the variable from which kagent-runtime reads the key of each sub-agent's model."""
    env = env_of(found.boundary)
    sub_agents = documents_of(found.boundary)["KAGENT_CONFIG_JSON"]["sub_agents"]
    return [env.get(sub_agent["model"].get("key_variable")) for sub_agent in sub_agents]


@pytest.mark.parametrize(("entry", "keys"), CHOSEN_KEYS.values(), ids=CHOSEN_KEYS)
def test_kagent_runtime_gives_each_model_only_the_key_that_it_may_have(
    entry: str, keys: dict[str, SecretKeyRef | str | None]
) -> None:
    found = sandbox(entry, models=tuple(keys), runtime=KAGENT_RUNTIME)
    assert list_keys(found) == list(keys.values())
    assert list_refusals(found) == []


def test_model_with_its_own_key_keeps_its_other_settings() -> None:
    llm = f"{{model: m, openAI: {{organization: acme}}, {OWN_KEY}}}"
    found = bind(lead(), llm=llm, runtime=KAGENT_RUNTIME)
    assert found.reported(Reason.FIELD_IGNORED) == []
    assert documents_of(found.boundary)["KAGENT_CONFIG_JSON"]["model"]["organization"] == "acme"


def test_bedrock_model_elsewhere_is_refused_because_it_would_read_the_harness_token() -> None:
    token = credential_ref("AWS_BEARER_TOKEN_BEDROCK", "https://bedrock-runtime.us-west-2.amazonaws.com")
    found = sandbox(token, models=(bedrock("us-west-2"), bedrock("eu-west-1")), runtime=KAGENT_RUNTIME)
    assert list_refusals(found) == [("error", "ModelConfig/m1", "spec.bedrock.region")]


@pytest.mark.parametrize(
    ("keys", "secret_variables", "token"),
    [
        ("AWS_BEARER_TOKEN_BEDROCK: ''", [], SecretKeyRef("aws", "AWS_BEARER_TOKEN_BEDROCK")),
        (
            "AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: ''",
            ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
            None,
        ),
    ],
)
def test_only_the_token_of_a_bedrock_model_gets_a_variable_of_its_own(
    keys: str, secret_variables: list[str], token: SecretKeyRef | None
) -> None:
    aws = f"apiVersion: v1\nkind: Secret\nmetadata: {{namespace: team, name: aws}}\ndata: {{{keys}}}\n"
    found = bind(
        lead(), aws, llm=bedrock("eu-west-1", "apiKeySecret: aws"), runtime=KAGENT_RUNTIME, policy=PREVIEW
    )
    env = env_of(found.boundary)
    assert [name for name in env if "ACCESS_KEY" in name] == secret_variables
    assert env.get(documents_of(found.boundary)["KAGENT_CONFIG_JSON"]["model"]["key_variable"]) == token


NO_KEY = ("warning", "ModelConfig/chosen", "spec.apiKeySecret")


@pytest.mark.parametrize(
    ("llm", "runtime", "policy", "warns"),
    [
        ("{model: m}", KAGENT_RUNTIME, POLICY, True),
        ("{model: m}", CUSTOM_RUNTIME, POLICY, True),
        ("{model: m}", KAGENT_RUNTIME, PREVIEW, False),
        (call("https://api.mistral.ai/v1"), KAGENT_RUNTIME, POLICY, True),
        (call(ONE), KAGENT_RUNTIME, POLICY, False),
        (AZURE, KAGENT_RUNTIME, POLICY, True),
        (AZURE, CUSTOM_RUNTIME, POLICY, False),
        (FOUNDRY, KAGENT_RUNTIME, POLICY, True),
        (FOUNDRY, CUSTOM_RUNTIME, POLICY, False),
        # Its one warning is about the metadata server, from which the client would get credentials.
        (bedrock("eu-west-1"), KAGENT_RUNTIME, POLICY, True),
    ],
)
def test_model_without_a_key_gets_one_warning_if_it_is_known_to_fail(
    llm: str, runtime: str, policy: RenderConfig, warns: bool
) -> None:
    found = bind(lead(), llm=llm, runtime=runtime, policy=policy)
    assert found.reported(Reason.CREDENTIAL_UNSUPPORTED) == ([NO_KEY] if warns else [])


def test_empty_variable_of_a_harness_is_neither_a_key_nor_a_withheld_secret() -> None:
    found = bind(lead(), llm=call(OPENAI), env=f"[{EMPTY_KEY}]", runtime=KAGENT_RUNTIME)
    assert found.reported(Reason.CREDENTIAL_UNSUPPORTED) == [NO_KEY]
    assert found.reported(Reason.CREDENTIAL_DESTINATION) == []


@pytest.mark.parametrize(
    ("llm", "runtime", "origin", "header", "warns"),
    [
        (call(OPENAI), KAGENT_RUNTIME, OPENAI, "Authorization", False),
        (call(OPENAI), KAGENT_RUNTIME, OPENAI, "X-A", True),
        (call(OPENAI), KAGENT_RUNTIME, ONE, "Authorization", True),
        # Without a key or a `baseUrl`, kagent-runtime sends no request to which the key could be added.
        ("{model: m}", KAGENT_RUNTIME, OPENAI, "Authorization", True),
        ("{model: m}", CUSTOM_RUNTIME, OPENAI, "Authorization", False),
    ],
)
def test_egress_policy_can_supply_a_models_key(
    llm: str, runtime: str, origin: str, header: str, warns: bool
) -> None:
    destinations = [
        f"{{origin: '{url}', authentication: {{header: {name}, secretKeyRef: {{name: s, key: k}}}}}}"
        for url, name in [(TWO, "X-B"), (origin, header)]
    ]
    found = bind(lead(), egress_policy(*destinations), llm=llm, runtime=runtime)
    assert found.reported(Reason.CREDENTIAL_UNSUPPORTED) == ([NO_KEY] if warns else [])
