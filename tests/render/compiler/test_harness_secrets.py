"""A Harness's Secret goes only to the server and the header that the Harness names."""

from __future__ import annotations

import pytest

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.compiler.bundles.harness_secrets import check_destinations, report_unused_model_keys
from tests.render.compiler.boundaries import agent, template
from tests.render.compiler.credentials import (
    JWT,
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


def call(url: str, fields: str = "") -> str:
    """Return the spec of an OpenAI model at `url`."""
    return f"{{model: m, openAI: {{baseUrl: '{url}'}}, {fields}}}"


def sandbox(*env: str, models: tuple[str, ...] = (), servers: tuple[str, ...] = ()) -> BindingResult:
    """Compile a sandbox with the servers `s0`, `s1`..., and a sub-agent for each model `m0`, `m1`..."""
    texts, tools = list(servers), [mcp(f"s{number}") for number in range(len(servers))]
    for number, spec in enumerate(models):
        name = f"m{number}"
        texts.append(any_model(spec, name))
        texts.append(template(name).replace("{name: model}", f"{{name: {name}}}"))
        tools.append(agent(name))
    return bind(template("lead", f"tools: [{', '.join(tools)}]"), *texts, env=f"[{', '.join(env)}]")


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


def test_custom_runtime_cannot_send_one_models_key_to_another() -> None:
    found = sandbox(models=(call(ONE, NAMES_THE_SECRET), call(TWO)))
    assert found.reported(Reason.CREDENTIAL_UNSUPPORTED) == [("error", "ModelConfig/m1", "spec.apiKeySecret")]
