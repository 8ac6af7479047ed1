"""The sources of the credentials that the egress gateway adds to requests, in `api.kagent.dev/v1alpha3`.

Models, MCP servers, EgressPolicies and workspaces each accept some of these. Each model below is followed by
the function that converts it to its type in `hub.py`.
"""

from typing import Annotated, Final

from pydantic import Field

from kagent_render.common.syntax import is_dns_subdomain
from kagent_render.common.urls import parse_url
from kagent_render.manifests import hub
from kagent_render.manifests.schemas.base import (
    MAX_URL_LENGTH,
    BaseReference,
    CrossFieldRule,
    CustomMessage,
    ListSet,
    Name,
    NoUserinfo,
    Sensitive,
    StrictModel,
    StringCheck,
)

_EXCHANGE_PARAMETERS: Final = (
    "grant_type",
    "subject_token",
    "subject_token_type",
    "actor_token",
    "actor_token_type",
    "resource",
    "audience",
    "scope",
    "requested_token_type",
)
"""The parameters of RFC 8693 §2.1, which the gateway sets itself."""

Audience = Annotated[
    str,
    Field(min_length=1, max_length=512),
    StringCheck(
        "the audience `kagent-runtime` is reserved for calls to kagent's controller",
        is_valid=lambda name: name != "kagent-runtime",
        hint="use the token audience that the receiving server expects",
        schema={"not": {"const": "kagent-runtime"}},
    ),
]


class ActorJwt(StrictModel):
    """A token that identifies the sandbox. Substrate issues it and adds it to requests."""

    audiences: Annotated[list[Audience], Field(min_length=1, max_length=16), ListSet()]
    """Audiences of the token."""
    expiration_seconds: Annotated[int, Field(ge=300, le=3600)] = 900
    """Lifetime of the token."""


def convert_jwt(jwt: ActorJwt) -> hub.ActorJwt:
    """Convert a validated `actorJwt` to its version-independent type."""
    return hub.ActorJwt(tuple(sorted(jwt.audiences)), jwt.expiration_seconds)


def _is_token_url(text: str) -> bool:
    url = parse_url(text)
    if url is None or "?" in text or "#" in text:
        return False
    # The last label of a DNS name starts with a letter, which rules out an IP address.
    is_name = is_dns_subdomain(url.host) and url.host.rpartition(".")[2][0].isalpha()
    return is_name and text.startswith(f"https://{url.host}")


TokenUrl = Annotated[
    str,
    Field(max_length=MAX_URL_LENGTH),
    NoUserinfo,
    StringCheck(
        "the value must be an `https://` URL with a lowercase DNS name, and without a query or fragment",
        is_valid=_is_token_url,
        hint="use a URL such as `https://login.example.com/oauth2/token`",
    ),
]
TokenName = Annotated[str, Field(min_length=1, max_length=512)]
Resource = Annotated[
    str,
    Field(max_length=MAX_URL_LENGTH, pattern=r"^[A-Za-z][A-Za-z0-9+.-]*:[^#\x00-\x20\x7f]+$"),
    CustomMessage("a resource must be an absolute URI without a fragment", "use the URL of the API"),
]
Scope = Annotated[
    str,
    Field(max_length=256, pattern=r"^[!#-\[\]-~]+$"),
    CustomMessage("a scope must be one word of ASCII, without quotes", "put each scope into its own item"),
]
ParameterName = Annotated[
    str,
    Field(min_length=1, max_length=128),
    StringCheck(
        "the egress gateway sets this parameter itself",
        is_valid=lambda name: name not in _EXCHANGE_PARAMETERS,
        hint="remove it, or use a field such as `audiences`, `resources` or `scopes`",
    ),
]


class ExchangeParameter(StrictModel):
    """A further form field of a token exchange."""

    name: ParameterName
    """The field's name."""
    value: Annotated[str, Field(min_length=1, max_length=2048), Sensitive()]
    """Its literal value."""


class TokenExchange(StrictModel):
    """A token for which the egress gateway trades the sandbox's own. Requires the target `kagent/v1`."""

    token_url: TokenUrl
    """The authorization server's token endpoint."""
    subject_actor_jwt: ActorJwt
    """The sandbox's token, which that server receives."""
    audiences: Annotated[list[TokenName], Field(max_length=16), ListSet()] | None = None
    """Audiences to request."""
    resources: Annotated[list[Resource], Field(max_length=16), ListSet()] | None = None
    """Resources to request."""
    scopes: Annotated[list[Scope], Field(max_length=16), ListSet()] | None = None
    """Scopes to request."""
    requested_token_type: TokenName | None = None
    """Type of token to request."""
    additional_parameters: Annotated[list[ExchangeParameter], Field(max_length=16)] | None = None
    """Further form fields to send."""


def convert_exchange(exchange: TokenExchange) -> hub.TokenExchange:
    """Convert a validated `tokenExchange` to its version-independent type."""
    parameters = exchange.additional_parameters or ()
    return hub.TokenExchange(
        token_url=exchange.token_url,
        subject=convert_jwt(exchange.subject_actor_jwt),
        audiences=tuple(sorted(exchange.audiences or ())),
        resources=tuple(sorted(exchange.resources or ())),
        scopes=tuple(sorted(exchange.scopes or ())),
        requested_token_type=exchange.requested_token_type or "",
        additional_parameters=tuple((parameter.name, parameter.value) for parameter in parameters),
    )


ProviderName = Annotated[
    str,
    StringCheck(
        "the provider's name must be a lowercase DNS name",
        is_valid=is_dns_subdomain,
        hint="use a name such as `vault.example.com`",
    ),
    StringCheck(
        "`k8s.io`, `kagent.dev` and the subdomains of `kagent.dev` are reserved",
        is_valid=lambda name: name != "k8s.io" and not f".{name}".endswith(".kagent.dev"),
        hint="name another provider, or refer to a Secret instead",
    ),
]
ProviderPath = Annotated[
    str,
    Field(max_length=512, pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]*(/[A-Za-z0-9][A-Za-z0-9._-]*)*$"),
    CustomMessage(
        "the path must consist of names that are separated by `/`", "use a path such as `git/token`"
    ),
]


class CredentialProvider(StrictModel):
    """A credential from a provider that is installed with Substrate. Requires the target `kagent/v1`."""

    name: ProviderName
    """The provider's name."""
    path: ProviderPath
    """The credential's path, below the object's namespace."""


def convert_provider(provider: CredentialProvider) -> hub.CredentialProvider:
    """Convert a validated `credentialProvider` to its version-independent type."""
    return hub.CredentialProvider(provider.name, provider.path)


class RequiredSecretKey(BaseReference):
    """A key of a Secret in the same namespace."""

    name: Name
    """The Secret's name."""
    key: Name
    """Key to select."""
    optional: bool | None = None
    """Must be false if it is set."""

    rules = (
        CrossFieldRule(
            "a Secret that the egress gateway sends cannot be optional",
            is_valid=lambda block: not block.get("optional"),
            reads=("optional",),
            field=("optional",),
            hint="remove `optional`",
        ),
    )
