"""Credential bindings: which Secret the egress gateway puts into which header of which host (facts 4.4).

A runtime of target `ateapi` holds inert placeholders. The gateway replaces a whole header, by host and name
alone: so whatever two objects send in one header to one host has to be the same.

The request headers that credential bindings have to do with, as the runtime of a boundary sends them.

A header has a Secret's value, a literal, or whatever the caller of a passthrough model brings.

What the egress gateway can do with no Secret, whatever else a boundary holds: at the field that asks.
"""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from kagent_render.api.hub import SecretKeyRef
from kagent_render.api.syntax import is_dns_label, is_dns_subdomain
from kagent_render.compile.adapters.checks import is_header_name
from kagent_render.compile.bundle import McpTool
from kagent_render.compile.egress import describe_object, egress_uses, model_uses, server_uses
from kagent_render.compile.env import EnvVar, Provenance
from kagent_render.compile.mcp import credential_env
from kagent_render.compile.origins import host_problem, parse_destination, url_origin
from kagent_render.compile.providers import key_variable
from kagent_render.diagnostics.model import Severity, deduplicate
from kagent_render.diagnostics.reasons import Reason

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kagent_render.compile.adapters.base import Adapter
    from kagent_render.compile.bundle import Bundle
    from kagent_render.compile.origins import Destination
    from kagent_render.compile.providers import Provider
    from kagent_render.diagnostics.model import Diagnostic


MAX_HEADERS: Final = 16
"""Headers that one rule of an egress policy may replace (facts 10.3)."""

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kagent_render.compile.adapters.base import Adapter
    from kagent_render.compile.bundle import Bundle
    from kagent_render.compile.mcp import ResolvedServer
    from kagent_render.compile.origins import Destination
    from kagent_render.compile.providers import Provider

    Environment = Mapping[str, EnvVar]

FRAMING_HEADERS: Final = frozenset(
    {
        "connection",
        "content-length",
        "host",
        "http2-settings",
        "keep-alive",
        "proxy-authenticate",
        "proxy-authorization",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    }
)
"""Headers that say where a request goes and where it ends, or that no proxy passes on (RFC 9110 §7.6.1)."""

_SECRET_KEY = re.compile(r"(?!\.$|\.\.)[-._a-zA-Z0-9]{1,253}")
_SENSITIVE_FIELDS = frozenset({"defaultHeaders", "env", "headersFrom"})
_BEARER = "AWS_BEARER_TOKEN_BEDROCK"
_OTHER_PROVIDER = "choose a ModelConfig of another provider"


@dataclass(frozen=True, slots=True)
class SecretHeader:
    """A header that carries a Secret's value to one destination; `variable` holds its placeholder."""

    destination: Destination
    header: str
    prefix: str
    variable: str
    secret: SecretKeyRef
    origin: Provenance


if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from kagent_render.api.hub import SecretKeyRef
    from kagent_render.compile.adapters.base import Adapter
    from kagent_render.compile.bundle import Bundle
    from kagent_render.compile.env import EnvVar, Provenance
    from kagent_render.compile.policy import Policy
    from kagent_render.diagnostics.model import Diagnostic

    BoundHeaders = Mapping[tuple[str, str], SecretHeader]


@dataclass(frozen=True, slots=True)
class CredentialBinding:
    """One header of one host, both in lower case: the gateway puts `prefix` and a Secret's value there.

    `variables` are those whose placeholders stand in the header until then, sorted.
    """

    hostname: str
    header: str
    prefix: str
    variables: tuple[str, ...]
    secret: SecretKeyRef


def credential_uri(namespace: str, secret: SecretKeyRef) -> str:
    """How an egress policy names a Secret's key (facts 4.4); ValueError where no Secret can be called so."""
    if not is_valid_secret_ref(namespace, secret):
        raise ValueError("no Secret can have this namespace, name or key")
    return f"ate-secret://k8s.io/default/{namespace}/{secret.name}/{secret.key}"


def bind_credentials(
    bundle: Bundle, adapter: Adapter, env: tuple[EnvVar, ...], policy: Policy
) -> tuple[tuple[CredentialBinding, ...], list[Diagnostic]]:
    """The bindings of a boundary, sorted by host and header, and what cannot be bound.

    `env` is its final environment: a variable that a literal of the Harness replaced has no placeholder.
    """
    env_by_name = {variable.name: variable for variable in env}
    diagnostics = list(_check_sources(bundle, adapter, env_by_name))
    sent = []
    for use in secret_headers(bundle, adapter, env_by_name):
        errors = list(_check_header(use, bundle.namespace))
        diagnostics += errors
        if not errors and host_problem(use.destination.host) is None:  # told by the check of egress
            sent.append(use)
    bound, conflicts = _merge_headers(sent)
    diagnostics += conflicts
    diagnostics += _check_literals(bound, literal_headers(bundle, adapter, env_by_name))
    diagnostics += _check_schemes(bundle, adapter, bound)
    diagnostics += _check_tools_host(bundle, bound, policy)
    admitted, excess = _limit_headers(bound)
    diagnostics += (
        *excess,
        *_check_plaintext(sent),
    )  # warnings last: they give way to an error of the same field
    variables = _variables_by_header(sent)
    bindings = [_make_binding(key, admitted[key], variables[key]) for key in sorted(admitted)]
    return tuple(bindings), deduplicate(diagnostics)


def _make_binding(key: tuple[str, str], use: SecretHeader, variables: set[str]) -> CredentialBinding:
    return CredentialBinding(*key, use.prefix, tuple(sorted(variables)), use.secret)


def _variables_by_header(uses: Iterable[SecretHeader]) -> Mapping[tuple[str, str], set[str]]:
    """The variables whose placeholders are sent in each header of each host."""
    found: defaultdict[tuple[str, str], set[str]] = defaultdict(set)
    for use in uses:
        found[use.destination.host, use.header].add(use.variable)
    return found


def _merge_headers(
    uses: Iterable[SecretHeader],
) -> tuple[dict[tuple[str, str], SecretHeader], list[Diagnostic]]:
    """One use for each header of each host, the first met, and a fault for each that wants another value."""
    bound: dict[tuple[str, str], SecretHeader] = {}
    diagnostics = []
    for use in uses:
        key = use.destination.host, use.header
        other = bound.setdefault(key, use)
        if _header_value(use) != _header_value(other):
            diagnostics.append(_conflict_error(use, other))
    return bound, diagnostics


def _header_value(use: SecretHeader) -> tuple[str, str, str]:
    return use.prefix, use.secret.name, use.secret.key


def _conflict_error(use: SecretHeader, other: SecretHeader) -> Diagnostic:
    return _credential_diagnostic(
        use.origin,
        f"the egress gateway has one value for header `{use.header}` of `{use.destination.host}`:"
        f" {describe_object(use.origin)} wants {_describe_secret(use)}, and {describe_object(other.origin)} {_describe_secret(other)}",
        "use the same Secret in both, another host name for one of them, or bind the agent as Dedicated",
    )


def _describe_secret(use: SecretHeader) -> str:
    text = f"key `{use.secret.key}` of Secret `{use.secret.name}`"
    return f"{text} after `{use.prefix.strip()}`" if use.prefix else text


def _check_literals(bound: BoundHeaders, literals: Iterable[LiteralHeader]) -> Iterator[Diagnostic]:
    """Values that the gateway would replace although they are no placeholder."""
    any_of_host = {host: bound[host, header] for host, header in sorted(bound, reverse=True)}
    for literal in literals:
        host, header = literal.destination.host, literal.header
        use = any_of_host.get(host) if header is None else bound.get((host, header))
        if use is None:
            continue
        behavior = (
            "passes its callers' keys on" if header is None else f"has a value of its own for `{header}`"
        )
        hint = "remove `apiKeyPassthrough`" if header is None else "remove the value"
        yield _credential_diagnostic(
            literal.origin,
            f"{describe_object(literal.origin)} {behavior}, and at `{host}` the egress gateway replaces header"
            f" `{use.header}` with the Secret of {describe_object(use.origin)}",
            f"{hint}, use another host name for one of them, or bind the agent as Dedicated",
        )


def _check_schemes(bundle: Bundle, adapter: Adapter, bound: BoundHeaders) -> Iterator[Diagnostic]:
    """Hosts that are called with and without TLS: a header is replaced in both."""
    schemes: defaultdict[str, set[str]] = defaultdict(set)
    for origin in bundle.egress:
        destination = parse_destination(origin)
        schemes[destination.host].add(destination.scheme)
    uses = list(egress_uses(bundle, adapter))
    for (host, header), use in bound.items():
        if len(schemes[host]) < 2:
            continue
        called_by = [other for other in uses if other.destination.host == host]
        plaintext = [other.field for other in called_by if other.destination.scheme == "http" and other.field]
        for field in plaintext or [use.origin]:
            yield _mixed_scheme_error(field, host, header, use.origin)


def _mixed_scheme_error(field: Provenance, host: str, header: str, bound_by: Provenance) -> Diagnostic:
    caller = describe_object(field) if field != bound_by else "RenderConfig"
    return _credential_diagnostic(
        field,
        f"{caller} calls `{host}` over `http`, and others call it over `https`: the egress gateway would put the"
        f" Secret of {describe_object(bound_by)} into header `{header}` of both, so that it is sent in clear",
        "use `https` for all, or another host name for one of them",
    )


def _check_tools_host(bundle: Bundle, bound: BoundHeaders, policy: Policy) -> Iterator[Diagnostic]:
    """Secrets at the host of `tools.url`, where the runtime sends a token of its own for Dedicated agents."""
    origin = url_origin(policy.tools_url) if bundle.dedicated else None
    tools = parse_destination(origin).host if origin is not None else None
    for (host, header), use in bound.items():
        if host == tools:
            yield _credential_diagnostic(
                use.origin,
                f"the runtime calls Dedicated agents at `{host}` with a token of its own, and the egress"
                f" gateway would put the Secret of {describe_object(use.origin)} into header `{header}` there",
                "use another host name here, or in `spec.tools.url` of RenderConfig",
            )


def _limit_headers(bound: BoundHeaders) -> tuple[BoundHeaders, list[Diagnostic]]:
    """As many headers of each host as a rule can replace, and a fault at the first one more."""
    count: defaultdict[str, int] = defaultdict(int)
    admitted, diagnostics = {}, []
    for (host, header), use in bound.items():
        count[host] += 1
        if count[host] <= MAX_HEADERS:
            admitted[host, header] = use
        elif count[host] == MAX_HEADERS + 1:
            message = (
                f"with header `{header}` of {describe_object(use.origin)} more than {MAX_HEADERS} headers of `{host}`"
                f" hold a Secret, and an egress policy replaces {MAX_HEADERS}"
            )
            diagnostics.append(_credential_diagnostic(use.origin, message, "send fewer Secrets to this host"))
    return admitted, diagnostics


def _check_plaintext(uses: Iterable[SecretHeader]) -> Iterator[Diagnostic]:
    """Secrets in requests without TLS."""
    for use in uses:
        if use.destination.scheme == "http":
            yield _credential_diagnostic(
                use.origin,
                f"the Secret is sent to `{use.destination.host}` in clear, and a gateway may leave its"
                " placeholder in a request without TLS",
                "serve the host with TLS and write `https://` in its address",
                Severity.WARNING,
            )


@dataclass(frozen=True, slots=True)
class LiteralHeader:
    """A header whose value is known, or a passthrough model's, which may be any header: `header` None."""

    destination: Destination
    header: str | None
    origin: Provenance


def secret_headers(bundle: Bundle, adapter: Adapter, env: Environment) -> Iterator[SecretHeader]:
    """The headers of models, root first, then those of MCP servers in the order of the tools.

    What the Harness has replaced in `env` is none of them, and neither is what two agents disagree about.
    """
    for provider in _bundle_providers(bundle):
        variable = _api_key_variable(provider, env)
        if variable is None or not _is_original_reference(variable, provider.env):
            continue
        for use in model_uses(provider, adapter):
            origin = Provenance(provider.model.document, ("spec", "apiKeySecret"))
            for sent in adapter.KEY_HEADERS.get(variable.name, ()):
                yield _secret_header(use.destination, sent, variable, origin)
    for server in _bundle_servers(bundle):
        for name, variable in _server_secrets(server, adapter):
            if env.get(variable.name) != variable or variable.origin is None:
                continue
            for use in server_uses(server.server):
                yield _secret_header(use.destination, (name, ""), variable, variable.origin)


def literal_headers(bundle: Bundle, adapter: Adapter, env: Environment) -> Iterator[LiteralHeader]:
    """The headers with a value of their own, in the same order."""
    for provider in _bundle_providers(bundle):
        origins = [use.destination for use in model_uses(provider, adapter)]
        for name, origin in _model_literals(provider, adapter, env):
            yield from (LiteralHeader(destination, name, origin) for destination in origins)
    for server in _bundle_servers(bundle):
        for name, origin in _server_literals(server, adapter, env):
            for use in server_uses(server.server):
                yield LiteralHeader(use.destination, name, origin)


def _bundle_providers(bundle: Bundle) -> Iterator[Provider]:
    """The models of a boundary, root first."""
    return (member.provider for member in bundle.agent.members())


def _bundle_servers(bundle: Bundle) -> Iterator[ResolvedServer]:
    """The MCP servers of a boundary, as often as a tool is selected of them."""
    return (
        tool.server for member in bundle.agent.members() for tool in member.tools if isinstance(tool, McpTool)
    )


def _api_key_variable(provider: Provider, env: Environment) -> EnvVar | None:
    """The variable of the final environment that holds a model's one key; None where there is none."""
    return env.get(key_variable(provider.model.provider) or "")


def _is_original_reference(variable: EnvVar, provider_env: tuple[EnvVar, ...]) -> bool:
    """Whether a variable of the final environment is still the Secret reference that was given for it."""
    return isinstance(variable.value, SecretKeyRef) and variable in provider_env


def _secret_header(
    destination: Destination, sent: tuple[str, str], variable: EnvVar, origin: Provenance
) -> SecretHeader:
    assert isinstance(variable.value, SecretKeyRef)
    return SecretHeader(destination, *sent, variable.name, variable.value, origin)


def _model_literals(
    provider: Provider, adapter: Adapter, env: Environment
) -> Iterator[tuple[str | None, Provenance]]:
    """Headers of a model with a value of their own, each with its field."""
    document, spec = provider.model.document, provider.model.spec
    if spec.get("apiKeyPassthrough"):
        yield None, Provenance(document, ("spec", "apiKeyPassthrough"))
    for name in spec.get("defaultHeaders") or {}:
        yield name.lower(), Provenance(document, ("spec", "defaultHeaders", name))
    variable = _api_key_variable(provider, env)
    if variable is not None:
        headers = (header for header, _ in adapter.KEY_HEADERS.get(variable.name, ()))
        yield from ((header, origin) for header in headers for origin in _harness_override(variable))


def _server_secrets(server: ResolvedServer, adapter: Adapter) -> Iterator[tuple[str, EnvVar]]:
    """The headers of a server that a Secret gives, each with its variable."""
    names = (name.lower() for name, value in server.headers if isinstance(value, SecretKeyRef))
    return zip(names, credential_env(server, adapter.CREDENTIAL_PREFIX), strict=True)


def _server_literals(
    server: ResolvedServer, adapter: Adapter, env: Environment
) -> Iterator[tuple[str, Provenance]]:
    """Headers of a server with a value of their own, each with its field."""
    for index, (name, value) in enumerate(server.headers):
        if isinstance(value, str):
            yield name.lower(), Provenance(server.server.document, ("spec", "headersFrom", index))
    for name, variable in _server_secrets(server, adapter):
        if variable.name in env:
            yield from ((name, origin) for origin in _harness_override(env[variable.name]))


def _harness_override(variable: EnvVar) -> Iterator[Provenance]:
    """The field of a literal that stands in the place of a Secret's value."""
    if isinstance(variable.value, str) and variable.origin is not None:
        yield Provenance(variable.origin.document, (*variable.origin.field[:-1], "value"))


_TOKEN_IN_SECRET = f"set `apiKeySecret` to a Secret with the key `{_BEARER}`"
_SIGNING_PROVIDERS = {
    "Bedrock": ("signs each request with its keys", _TOKEN_IN_SECRET),
    "SAPAICore": ("exchanges its keys for a token", _OTHER_PROVIDER),
}
"""Providers whose clients may not send a key as it is: what they do with it, and what to do."""

_METADATA_PROVIDERS = {
    "GeminiVertexAI": ("Google's", ("spec", "provider"), _OTHER_PROVIDER),
    "AnthropicVertexAI": ("Google's", ("spec", "provider"), _OTHER_PROVIDER),
    "Bedrock": ("AWS's", ("spec", "apiKeySecret"), _TOKEN_IN_SECRET),
}
"""Providers whose clients ask a machine for a credential: whose, the field that says so, what to do."""


def _credential_diagnostic(
    origin: Provenance, message: str, hint: str, severity: Severity = Severity.ERROR
) -> Diagnostic:
    """A `CredentialUnsupported` at a field."""
    return origin.document.diagnostic(
        Reason.CREDENTIAL_UNSUPPORTED,
        origin.field,
        message,
        hint=hint,
        severity=severity,
        sensitive=not _SENSITIVE_FIELDS.isdisjoint(origin.field),
    )


def is_valid_secret_ref(namespace: str, secret: SecretKeyRef) -> bool:
    """Whether a Secret can have this name and key, so that neither changes the path of a URI."""
    names = is_dns_label(namespace) and is_dns_subdomain(secret.name)
    return names and _SECRET_KEY.fullmatch(secret.key) is not None


def _check_header(use: SecretHeader, namespace: str) -> Iterator[Diagnostic]:
    """A reference that is no possible Secret, and headers that a Secret may not set."""
    if not is_valid_secret_ref(namespace, use.secret):
        message = f"`{use.variable}` refers to a Secret name or key that no Secret can have"
        yield _credential_diagnostic(use.origin, message, "correct the reference")
    elif not is_header_name(use.header):
        message = f"`{use.header[:64]}` is no name of an HTTP header (RFC 9110 §5.1)"
        yield _credential_diagnostic(_header_field(use), message, "use letters, digits and `-`")
    elif use.header in FRAMING_HEADERS:
        message = f"`{use.header}` belongs to the connection, and no egress policy puts a Secret into it"
        yield _credential_diagnostic(_header_field(use), message, "send the credential in another header")


def _check_sources(bundle: Bundle, adapter: Adapter, env: Environment) -> Iterator[Diagnostic]:
    """Secrets that are no request header: of the Harness itself, of providers that sign or exchange them."""
    for variable in env.values():
        origin = variable.origin
        if not isinstance(variable.value, SecretKeyRef) or origin is None:
            continue
        if origin.document is bundle.harness.document:
            yield _credential_diagnostic(
                Provenance(origin.document, (*origin.field[:-1], "credentialRef")),
                f"the Harness gives the Secret behind `{variable.name}` to the process itself, and the egress"
                " gateway puts Secrets into request headers alone",
                "remove it, or give its Secret to the `apiKeySecret` of a ModelConfig or a header of a"
                " RemoteMCPServer",
            )
    for provider in _bundle_providers(bundle):
        yield from _check_signing_keys(provider, adapter, env)
        yield from _check_metadata_credentials(provider, env)


def _check_signing_keys(provider: Provider, adapter: Adapter, env: Environment) -> Iterator[Diagnostic]:
    """Keys that a client does not send as they are."""
    name = provider.model.provider
    secret = (v for v in provider.env if isinstance(v.value, SecretKeyRef))
    # What an adapter cannot call at all has been told as that.
    if name not in _SIGNING_PROVIDERS or not any(
        v.name not in adapter.KEY_HEADERS and env.get(v.name) == v for v in secret
    ):
        return
    behavior, hint = _SIGNING_PROVIDERS[name]
    yield _credential_diagnostic(
        Provenance(provider.model.document, ("spec", "apiKeySecret")),
        f"provider `{name}` {behavior}, and the egress gateway puts Secrets into request headers alone",
        hint,
    )


def _check_metadata_credentials(provider: Provider, env: Environment) -> Iterator[Diagnostic]:
    """Credentials that a client would get from the machine, which no egress policy lets a runtime ask."""
    name = provider.model.provider
    credential_names = (_BEARER, "AWS_ACCESS_KEY_ID")
    if name not in _METADATA_PROVIDERS or (
        name == "Bedrock" and any(variable in env for variable in credential_names)
    ):
        return
    if provider.model.spec.get("apiKeyPassthrough"):
        return
    cloud, field, hint = _METADATA_PROVIDERS[name]
    yield _credential_diagnostic(
        Provenance(provider.model.document, field),
        f"without a key provider `{name}` asks {cloud} metadata server for one, and the egress policy lets no"
        " runtime reach it",
        hint,
        Severity.WARNING,
    )


def _header_field(use: SecretHeader) -> Provenance:
    """The name of an MCP server's header, whose value stands beside it."""
    return Provenance(use.origin.document, (*use.origin.field[:-1], "name"))


def egress_rules(
    namespace: str, origins: tuple[str, ...], bindings: tuple[CredentialBinding, ...]
) -> list[dict[str, Any]]:
    """EgressPolicy's `rules` as protojson, one for each origin in the order of their texts.

    What protojson leaves out is left out: an empty prefix, effects without a header.
    """
    destinations = {str(found): found for found in map(parse_destination, origins)}
    return [_egress_rule(namespace, destinations[origin], bindings) for origin in sorted(destinations)]


def _egress_rule(
    namespace: str, destination: Destination, bindings: Iterable[CredentialBinding]
) -> dict[str, Any]:
    rule: dict[str, Any] = {
        "hostnames": [destination.host],
        "ports": {"numbers": [destination.port]},
    }
    host_bindings = [binding for binding in bindings if binding.hostname == destination.host]
    if host_bindings:
        host_bindings.sort(key=lambda binding: binding.header)
        rule["effects"] = {
            "replaceHeaders": [_header_replacement(namespace, binding) for binding in host_bindings]
        }
    return {destination.scheme: rule}


def _header_replacement(namespace: str, binding: CredentialBinding) -> dict[str, str]:
    return {
        "header": binding.header,
        **({"prefix": binding.prefix} if binding.prefix else {}),
        "credentialUri": credential_uri(namespace, binding.secret),
    }
