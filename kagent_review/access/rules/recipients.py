"""Tell apart the recipients that share the name of a host, for the rule `credential`.

The rule first compares hosts. But one hosted gateway serves many customers, whom it tells apart by the path
or by a header, and `gateway.tools` may be either a Service or a public domain. We treat these parts of an
address as restrictions, so a credential that keeps its host must keep them too.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kagent_render.common.urls import Url, parse_url
from kagent_review.access.environments import Environment
from kagent_review.access.profiles import Connection
from kagent_review.access.steps import Restriction, Step
from kagent_review.inventory.links.routes import find_addresses

_VERSION: Final = re.compile(r"v\d{1,2}((alpha|beta)\d?)?")
_ROUTING_HEADER: Final = re.compile(
    r"host|authority|ur[il]|path|target|rout(e|ing)|upstream|forward|proxy|endpoint|backend|destination|base"
    r"|provider|account|org(ani[sz]ation|id|\b)|project|tenant|workspace|config|virtual|cluster"
)
"""Matches the names of the headers with which gateways choose an account, or the next server."""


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
        segments = re.sub(r"(/mcp|/sse)*/*$", "", url.path).split("/")
        path = tuple(segment for segment in segments if segment and not _VERSION.fullmatch(segment))
        parts.append((path, re.sub(r"(^|&)api-version=[\w.-]*", "", url.query).strip("&")))
    return frozenset(Restriction(part, Step("")) for part in parts)


def list_routing_headers(connection: Connection) -> frozenset[tuple[str, str]]:
    """Return the name and value of each header that may send a request on to somebody else."""
    headers = set()
    for name, value, _ in connection.headers:
        # These have the caller's own address, which providers use for their statistics.
        is_about_caller = name in ("referer", "http-referer", "origin", "user-agent")
        if not is_about_caller and (_ROUTING_HEADER.search(name) or find_addresses(value)):
            headers.add((name, value))
    return frozenset(headers)


def _parse(address: str) -> Url | None:
    """Parse an address as manifests write it: perhaps without a scheme, or with a login or a variable."""
    text = address if "://" in address else f"http://{address}"
    text = re.sub(r"^(\w+://)[\w.~%:-]*@", r"\1", text)
    return parse_url(re.sub(r"\$\{(\w+)(\.\.\.)?\}", r"_\1_", text))


def _locate_host(url: Url, environment: Environment) -> Iterator[str]:
    """Yield what we know about whether a host is inside the cluster."""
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
