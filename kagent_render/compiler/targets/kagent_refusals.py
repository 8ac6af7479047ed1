"""Warn about what kagent 1.1.1 refuses, although our schemas accept it.

Its API server or its compiler rejects each of these, and the agent's previous revision keeps running. A new
approval in the same change would then not take effect either. They are warnings, because kagent 1.0 accepts
some of them, and a later release may accept others. `adapters/controller.py` has the errors.

A URL without an egress rule is worse than a refusal, and is an error. kagent makes that revision Ready in
place of the working one, and then fails to start any conversation.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import format_choices
from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.common.urls import parse_destination, parse_url
from kagent_render.compiler.adapters.base import find_key_headers, parse_number
from kagent_render.compiler.adapters.controller import KEY_HEADERS
from kagent_render.compiler.bundles.controller_hosts import list_collectors, list_model_urls
from kagent_render.compiler.bundles.credentials import policy_headers
from kagent_render.compiler.model.bundle import AgentConfiguration, Bundle
from kagent_render.compiler.model.connections import ResolvedModel, ResolvedServer
from kagent_render.compiler.model.env import Provenance
from kagent_render.compiler.model.origins import host_problem
from kagent_render.compiler.resolve.output_schema import walk_schemas
from kagent_render.compiler.targets.base import MAX_ENV
from kagent_render.manifests.hub import Agent, Harness
from kagent_render.manifests.providers import PROVIDERS
from kagent_render.revision.terms import SecretKeyRef, Variant

TIMEOUT_VARIABLES: Final = ("KAGENT_IDLE_TIMEOUT", "KAGENT_DRAIN_TIMEOUT")
"""The variables that the controller adds to every sandbox since kagent 1.1."""

_CLAUDE_VARIABLES: Final = (
    "CLAUDE_CODE_ADDITIONAL_DIRECTORIES_CLAUDE_MD",
    "CLAUDE_CODE_MAX_RETRIES",
    "CLOUD_ML_REGION",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "KAGENT_CLAUDE_GOOGLE_CREDENTIALS_JSON",
)
_CLI_VARIANTS: Final = (Variant.CLAUDE, Variant.CODEX)
_MAX_INT32: Final = 2**31 - 1

_TEMPLATE_NAME_LENGTH: Final = 50
"""How much of an Agent's name kagent copies into the name of its ActorTemplate:
https://github.com/kagent-dev/kagent/blob/1728858c3b60e94f5c637b3cd3227310f859ba94/go/core/internal/substrate/actor_template.go#L229-L235
"""

_MODEL_RANGES: Final = {
    "temperature": (0, 2),
    "topP": (0, 1),
    "frequencyPenalty": (-2, 2),
    "presencePenalty": (-2, 2),
    "maxOutputTokens": (0, _MAX_INT32),
}
_HARNESS_MAXIMUMS: Final = {
    ("kagent", "memory", "ttlDays"): 106_751,
    ("kagent", "compaction", "compactionInterval"): _MAX_INT32,
    ("kagent", "compaction", "overlapSize"): _MAX_INT32,
    ("kagent", "compaction", "tokenThreshold"): _MAX_INT32,
    ("kagent", "compaction", "eventRetentionSize"): _MAX_INT32,
}
_FORMATS: Final = ("date", "date-time", "duration", "email", "hostname", "ipv4", "ipv6", "time", "uuid")


def _refuse(field: Provenance, what: str, hint: str) -> Diagnostic:
    """Return the warning that kagent refuses `what`, which is a noun phrase."""
    return field.diagnostic(
        Reason.REFUSED_BY_KAGENT,
        f"kagent 1.1 refuses {what}",
        hint=hint,
        severity=Severity.WARNING,
        sensitive=field.may_hold_credential or "workload" in field.field,
    )


def find_refusals(bundle: Bundle) -> Iterator[Diagnostic]:
    """Yield a warning for each field of a sandbox that kagent refuses."""
    yield from check_harness(bundle.harness)
    yield from _check_variables(bundle.harness)
    yield from _check_sub_agents(bundle)
    for provider in bundle.providers:
        yield from _check_model(provider, bundle.harness.variant)
    for tool in bundle.mcp_tools:
        yield from _check_server(tool.server, bundle.harness.variant)
    yield from _check_output_schema(bundle.agent)
    yield from _check_replaced_headers(bundle)
    yield from _check_forwarded_tokens(bundle)


def check_mentioned_urls(bundle: Bundle) -> Iterator[Diagnostic]:
    """Yield an error for each setting that kagent takes for a URL, but cannot make an egress rule for."""
    for url in (*list_model_urls(bundle), *list_collectors(bundle.harness)):
        if url.origin is None:
            yield url.field.diagnostic(
                Reason.EGRESS_UNSUPPORTED,
                "kagent 1.1 takes this value for a URL, and cannot make an egress rule for it,"
                " so every new conversation would fail",
                hint="remove the URL, or use `http` or `https` with a DNS name",
                sensitive=url.field.may_hold_credential,
            )


def check_room_for_timeouts(bundle: Bundle, names: set[str]) -> Iterator[Diagnostic]:
    """Warn if the variables fit on kagent 1.0, but not beside those that kagent 1.1 adds."""
    needed = {*names, *TIMEOUT_VARIABLES}
    for provider in bundle.providers:
        if provider.model.actor_jwt or provider.model.token_exchange:  # It gets a placeholder for its key.
            needed.add(provider.key_variable)
    if len(names) <= MAX_ENV < len(needed):
        yield _refuse(
            Provenance(bundle.harness.document, ("spec", "env")),
            f"more than {MAX_ENV} environment variables, and with its own the agent has {len(needed)}",
            "remove variables from the Harness",
        )


def check_agent_name(agent: Agent) -> Iterator[Diagnostic]:
    """Warn about a dot in the part of an Agent's name that begins the name of its ActorTemplate."""
    if "." in agent.name[:_TEMPLATE_NAME_LENGTH]:
        yield _refuse(
            Provenance(agent.document, ("metadata", "name")),
            "a dot in an Agent's name, because Substrate allows none in the name of its ActorTemplate",
            "use `-` in place of the dot",
        )


def check_workspace(agent: Agent, harness: Harness) -> Iterator[Diagnostic]:
    """Yield a warning for each repository of an Agent's workspace that kagent refuses."""
    for index, repository in enumerate(agent.repositories):
        field = Provenance(agent.document, ("spec", "workspace", "repositories", index))
        if harness.variant is Variant.BYO:
            yield _refuse(field, "a workspace on a `byo` Harness", "remove `workspace`")
        url = parse_url(repository.url)
        if url and host_problem(url.host.removesuffix(".")):
            yield _refuse(field.child("url"), "a repository whose host is not a DNS name", "use a DNS name")
        if not is_ref_name(repository.ref):
            hint = "use the full ID of a commit"
            yield _refuse(field.child("ref"), "a `ref` that Git does not allow", hint)


def is_ref_name(ref: str) -> bool:
    """Apply the rules of `git check-ref-format` that the schema's pattern does not cover."""
    for part in ref.split("/"):
        if not part or part.startswith(".") or part.endswith((".", ".lock")) or ".." in part:
            return False
    return True


def check_harness(harness: Harness) -> Iterator[Diagnostic]:
    """Yield a warning for each field of a Harness that kagent refuses, even if no agent uses it."""
    spec = Provenance(harness.document, ("spec",))
    for name in ("command", "args"):
        words = get_field(harness.spec, "workload", name)
        if words == []:
            yield _refuse(spec.child("workload", name), f"an empty `{name}`", "remove the field")
        elif words and harness.variant in _CLI_VARIANTS:
            what = f"`{name}` on a `{harness.variant}` Harness"
            yield _refuse(spec.child("workload", name), what, "remove the field, or use a `kagent` Harness")
    cpu = get_field(harness.spec, "resources", "cpu")
    if isinstance(cpu, float) and not cpu.is_integer():
        yield _refuse(spec.child("resources", "cpu"), "a fraction without quotes", f'write `"{cpu}"`')
    # https://github.com/kagent-dev/kagent/blob/1728858c3b60e94f5c637b3cd3227310f859ba94/go/core/internal/substrate/actor_template.go#L312-L316
    drop = ("securityContext", "capabilities", "drop")
    for index, name in enumerate(get_list(harness.spec, *drop)):
        if name.startswith("CAP_") or name != name.upper():
            hint = "write the name in capitals and without `CAP_`, as in `CHOWN`"
            yield _refuse(spec.child(*drop, index), "this spelling of a capability", hint)
    for path, maximum in _HARNESS_MAXIMUMS.items():
        if (get_field(harness.spec, *path) or 0) > maximum:
            yield _refuse(spec.child(*path), f"a `{path[-1]}` above {maximum}", "use a smaller number")


def _check_variables(harness: Harness) -> Iterator[Diagnostic]:
    """Yield a warning for each reserved variable. kagent checks these only when it compiles an agent."""
    spec = Provenance(harness.document, ("spec",))
    for index, entry in enumerate(harness.env):
        is_claudes = harness.variant is Variant.CLAUDE and entry.name in _CLAUDE_VARIABLES
        if is_claudes or entry.name in TIMEOUT_VARIABLES:
            what = f"`{entry.name}`, because its controller sets that variable"
            yield _refuse(spec.child("env", index, "name"), what, "remove the variable")


def _check_sub_agents(bundle: Bundle) -> Iterator[Diagnostic]:
    variant = bundle.harness.variant
    templates = set()
    for child in bundle.agent.children:
        if child.template.key in templates:
            what = f"{child.template.title} as two sub-agents of one agent"
            yield _refuse(child.provenance.child("templateRef", "name"), what, "bind it once, or copy it")
        templates.add(child.template.key)
        if not child.is_tool:
            continue
        if variant in _CLI_VARIANTS:
            yield _refuse(
                child.provenance.child("mode"), f"`AsTool` on a `{variant}` Harness", "remove `mode`"
            )
        for tool in child.mcp_tools:
            if tool.require_approval:
                yield _refuse(
                    tool.provenance.child("requireApproval"),
                    f"an approval in the sub-agent `{child.name}`, which has `mode: AsTool`",
                    "give the tool to the parent, or remove `mode` from the sub-agent's binding",
                )


def _check_model(provider: ResolvedModel, variant: Variant) -> Iterator[Diagnostic]:
    block = Provenance(provider.model.document, ("spec", PROVIDERS[provider.model.provider].block))
    for name, (lowest, highest) in _MODEL_RANGES.items():
        number = parse_number(str(provider.block.get(name, "")))
        if number is not None and not lowest <= number <= highest:
            yield _refuse(block.child(name), f"this `{name}`", f"use a number from {lowest} to {highest}")
    url = provider.block.get("baseUrl", "")
    has_query = variant is Variant.CLAUDE and "?" in url
    if has_query or (variant in _CLI_VARIANTS and "#" in url):
        yield _refuse(block.child("baseUrl"), f"this URL on a `{variant}` Harness", "end it after its path")
    elif provider.model.spec.get("apiKeySecret") and _has_fragment(url):
        yield _refuse(block.child("baseUrl"), "a `#` in a URL that gets a Secret", "end the URL before it")


def _check_server(resolved: ResolvedServer, variant: Variant) -> Iterator[Diagnostic]:
    spec = Provenance(resolved.server.document, ("spec",))
    if _has_fragment(resolved.server.url):
        gets_secret = any(isinstance(value, SecretKeyRef) for _, value in resolved.headers)
        if gets_secret or variant in _CLI_VARIANTS:
            yield _refuse(spec.child("url"), "a `#` in this server's URL", "end the URL before it")
    if variant not in _CLI_VARIANTS:
        return
    names = set()
    for index, (name, _) in enumerate(resolved.headers):
        if name in names:
            what = f"a repeated header on a `{variant}` Harness"
            yield _refuse(spec.child("headersFrom", index, "name"), what, "remove one of the entries")
        names.add(name)


def _has_fragment(url: str) -> bool:
    return bool(url.partition("#")[2])


def _check_output_schema(agent: AgentConfiguration) -> Iterator[Diagnostic]:
    output = agent.output_schema
    if output is None:
        return
    is_inline = isinstance(agent.template.output_schema, Mapping)
    is_for_gemini = agent.optional_provider is not None and _answers_through_tool(agent.provider)
    for path, schema in walk_schemas(output.schema):
        # A diagnostic cannot point into the JSON text of a ConfigMap.
        field = output.provenance.child(*path) if is_inline else output.provenance
        types = _list_types(schema)
        if "string" not in types and schema.keys() & {"format", "pattern"}:
            what = "`format` and `pattern` in an output schema whose type is not `string`"
            yield _refuse(field, what, "explain the constraint in `description`")
        elif "format" in schema and schema["format"] not in _FORMATS:
            yield _refuse(field, "this `format` in an output schema", f"use {format_choices(_FORMATS)}")
        # The tool's check follows references, and never looks at the schema of additional properties.
        if not is_for_gemini or not path or "$ref" in schema or {"additionalProperties", "anyOf"} & set(path):
            continue
        if len(types - {"null"}) != 1:
            yield _refuse(field, "an output schema without exactly one type for Gemini", "set one `type`")
        elif "array" in types and "items" not in schema:
            yield _refuse(field, "an array without `items` in an output schema for Gemini", "add `items`")


def _list_types(schema: Mapping[str, Any]) -> set[str]:
    written = schema.get("type", [])
    return set(written) if isinstance(written, list) else {written}


def _answers_through_tool(provider: ResolvedModel) -> bool:
    """Return whether kagent's runtime passes the schema to a Gemini model as a tool, with stricter rules."""
    return provider.model_name.rpartition("/")[2].lower().startswith("gemini-")


def _check_replaced_headers(bundle: Bundle) -> Iterator[Diagnostic]:
    """Warn about a header that a model sets itself, although the caller's token goes into it.

    For a server, the schema already refuses that.
    """
    for provider in bundle.providers:
        if not provider.model.spec.get("tokenPassthrough"):
            continue
        token_headers = dict(find_key_headers(provider, KEY_HEADERS))
        for name in provider.model.spec.get("defaultHeaders") or {}:
            if name.lower() in token_headers:
                field = Provenance(provider.model.document, ("spec", "defaultHeaders", name))
                what = "this header, because `tokenPassthrough` puts the caller's token into it"
                warning = _refuse(field, what, "remove the header, or `tokenPassthrough`")
                yield replace(warning, sensitive=True)


def _check_forwarded_tokens(bundle: Bundle) -> Iterator[Diagnostic]:
    """Report a policy's credential for a host that gets the caller's own token."""
    origins: list[str] = []
    for provider in bundle.providers:
        if provider.model.passthrough_field:
            origins += provider.origins
    for tool in bundle.mcp_tools:
        if tool.server.server.token_passthrough and tool.server.origin:
            origins.append(tool.server.origin)
    forwarded = set(map(parse_destination, origins))
    for header in policy_headers(bundle):
        if header.destination in forwarded:
            what = f"a credential for `{header.destination.host}`, which also gets the caller's token"
            yield _refuse(header.provenance, what, "remove the credential, or use another host name")
