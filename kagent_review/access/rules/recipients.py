"""Tell apart the recipients that share the name of a host, for the rule `credential`.

The rule first compares hosts. But one hosted gateway serves many customers, whom it tells apart by the path
or by a header, and `gateway.tools` may be either a Service or a public domain. We treat these parts of an
address as restrictions, so a credential that keeps its host must keep them too.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import filterfalse
from typing import Final

from kagent_render.common.urls import Url, parse_url
from kagent_review.access.environments import Environment
from kagent_review.access.profiles import Connection
from kagent_review.access.steps import Restriction, Step
from kagent_review.inventory.links.routes import find_addresses

_VERSION: Final = r"/v\d{1,2}((alpha|beta)\d?)?"
"""Matches the version of an API in a URL's path, such as `/v1` or `/v1beta`."""
_ROUTING_HEADER: Final = re.compile(
    r"(?<![a-z])(host(name)?|authority|(base)?ur[il]|path|target|rout(e|ing)|upstream|forward(ed)?|proxy|server"
    r"|endpoint|backend|destination|base|provider|account|customer|org(ani[sz]ation)?|project|tenant"
    r"|workspace|config|virtual|cluster)(id)?(?![a-z])"
)
"""Matches the headers with which gateways choose an account or the next server, such as `x-tenant-id`."""
_DOMAIN: Final = re.compile(r"(?i)([\w-]+\.)+[a-z]{2,}(/.*)?")
"""Matches an address without a scheme, such as `api.example.com/v1`."""
_NEUTRAL_PARAMETER: Final = re.compile(r"(?i)(api-version|[\w-]*(key|token|secret|password))=.*|")
"""Matches the parameters that choose no recipient, such as `api-version=1` and `api_key=...`, or nothing."""


def identify_recipient(connection: Connection, environment: Environment) -> frozenset[Restriction]:
    """Return what decides who gets a connection's requests, besides the name and port of its host."""
    parts: list[object] = [list_routing_headers(connection)]
    url = _parse(connection.url)
    if url:
        parts += _locate_host(url, environment)
    # Programs disagree about where such a URL leads, so any edit of it may choose another recipient.
    elif connection.has_accounts or "\\" in connection.url:
        parts.append(connection.url)
    if url and connection.has_accounts:
        # A version of the API, or another of MCP's transports, leads to the same account.
        path = re.sub(rf"({_VERSION})?(/mcp|/sse)*/*$", "", url.path)
        query = frozenset(filterfalse(_NEUTRAL_PARAMETER.fullmatch, url.query.split("&")))
        parts.append((re.sub(f"{_VERSION}(?=/)", "", path, count=1), query))
    return frozenset(Restriction(part, Step("")) for part in parts)


def list_routing_headers(connection: Connection) -> frozenset[tuple[str, str]]:
    """Return the name and value of each header that may send a request on to somebody else."""
    headers = set()
    for name, value, _ in connection.headers:
        # `HTTP-Referer` holds the caller's own address, which providers use for statistics.
        if name.endswith("referer"):
            continue
        if _ROUTING_HEADER.search(name) or find_addresses(value) or _DOMAIN.fullmatch(value):
            headers.add((name, value))
    return frozenset(headers)


def _parse(address: str) -> Url | None:
    """Parse an address as manifests write it: perhaps without a scheme, or with a login or a variable."""
    text = address if "://" in address else f"http://{address}"
    # Drop `user:password@`, and turn `${DOMAIN}` into `_DOMAIN_`, so that the rest can be parsed.
    text = re.sub(r"^(\w+://)[\w.~%:!$&'()*+,;=-]*@", r"\1", text)
    return parse_url(re.sub(r"\$\{(\w+)(\.\.\.)?\}", r"_\1_", text))


def _locate_host(url: Url, environment: Environment) -> Iterator[str]:
    """Yield what we know about whether a host is inside the cluster. An edit fails if it loses any of that.

    So `http://a.b`, which may be either, can become `a.b.svc` or `https://a.b`. Neither of those two can
    become the other or go back, and none of the three can become `a.b.`, with a final dot.
    """
    domain = url.host.partition(".")[2]
    if not domain or re.search(r"\.svc(\.cluster\.local\.?)?$", url.host):
        yield from ("Service", "may be a Service")
    elif "." in domain:  # With a final dot, even a short name is looked up only in the public DNS.
        yield "public"
    else:
        # `NAME.NAMESPACE` leads to a Service if that exists, and otherwise to whoever registers the domain.
        yield "may be a Service"
        if url.scheme == "https":
            yield "public"
        elif environment.graph.trace(url.origin, "").objects:
            yield "Service"
