"""Decide which servers may receive the user's credentials.

Manifests and RenderConfig come from the repository, so they can name any server. Only the user's environment
and configuration files can make a server trusted. See "Where credentials go" in docs/guides/skills.md.
"""

from __future__ import annotations

import ipaddress
import os
import re
from typing import Final
from urllib.parse import urlsplit

TRUST_VARIABLE: Final = "KAGENT_TRUSTED_ORIGINS"

PROBE_HOST: Final = "kagent-render.invalid"
"""A nonexistent host, used to detect credential helpers that return credentials for any host."""

# Stricter than `urlsplit`, because HTTP clients disagree about the host in URLs such as `https://a\@b`.
_ORIGIN: Final = re.compile(
    r"(https?)://([a-z0-9._-]+|\[[0-9a-f:.]+\])(?::([0-9]{1,5}))?(?=[/?#]|\Z)", re.IGNORECASE | re.ASCII
)
_DEFAULT_PORTS: Final = {"http": "80", "https": "443"}


def parse_origin(url: str) -> str | None:
    """Return a URL's lowercase `scheme://host[:port]`, omitting the scheme's default port.

    Return None unless the URL is HTTP(S) with a plain ASCII host and no user name. For any other URL, two
    HTTP clients may disagree about which host it names.
    """
    match = _ORIGIN.match(url)
    if match is None:
        return None
    scheme, host, port = (part.lower() for part in match.groups(""))
    return f"{scheme}://{host}" if port in ("", _DEFAULT_PORTS[scheme]) else f"{scheme}://{host}:{port}"


def is_trusted(url: str, *configured: str) -> bool:
    """Return whether the server at `url` may receive the user's credentials.

    Its scheme, host and port must match an entry in KAGENT_TRUSTED_ORIGINS or one of the `configured` URLs.
    """
    listed = os.environ.get(TRUST_VARIABLE, "").replace(",", " ").split()
    origin = parse_origin(url)
    return origin is not None and origin in map(parse_origin, (*listed, *configured))


def is_confidential(url: str, *, proxied: bool) -> bool:
    """Return whether requests to `url` are safe from eavesdropping: they use TLS or stay on this machine."""
    origin = parse_origin(url) or ""
    if origin.startswith("https:"):
        return True
    try:
        host = urlsplit(origin).hostname or ""
        return not proxied and (host == "localhost" or ipaddress.ip_address(host).is_loopback)
    except ValueError:
        return False


def trust_hint(url: str) -> str:
    """Explain how to let the server at `url` receive credentials."""
    origin = parse_origin(url)
    if origin is None:
        return "use a URL with a plain ASCII host name"
    risk = " without TLS" if origin.startswith("http:") else ""
    return (
        f"to send your credentials there{risk}, add `{origin}` to the `{TRUST_VARIABLE}` environment variable"
    )
