"""Pass the user's proxies and CAs on to kagent-runtime, and report those with which it could not connect.

Only `read_network_variables` decides which proxy and CAs a local agent or `kagent-apply tools` uses.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from typing import Final

from kagent_apply.errors import ConfigError
from kagent_common.tls import create_tls_context, expand_ca_path
from kagent_render.common.diagnostics.printable import printable
from kagent_render.common.net.proxies import normalize_proxy_url

_NETWORK_VARIABLES: Final = re.compile(r"(HTTPS?|ALL|NO)_PROXY|SSL_CERT_(FILE|DIR)|(AWS|REQUESTS)_CA_BUNDLE")
"""Proxy and trust settings. kagent-runtime takes them from the server, never from the repository."""

_UNSUPPORTED_PROXY: Final = re.compile(r"(?!(https?|socks5h?)://)\w+://", re.IGNORECASE)
"""Matches the start of a proxy's URL that httpx2 rejects, such as `socks4://`."""


def read_network_variables(inherited: Mapping[str, str]) -> dict[str, str]:
    """Return the user's proxy and CA variables, in the form in which kagent-runtime needs them."""
    network = {}
    for name, value in inherited.items():
        if not _NETWORK_VARIABLES.fullmatch(name.upper()):
            continue
        # An agent has its own working directory and its own HOME, so it needs absolute paths.
        if name.upper().endswith("_PROXY"):
            network[name] = normalize_proxy_url(value)
        elif name == "SSL_CERT_DIR":
            network[name] = os.pathsep.join(map(expand_ca_path, value.split(os.pathsep)))
        else:
            network[name] = expand_ca_path(value)
    if network:
        # A proxy could not reach the servers on this machine, so calls to them must bypass it.
        direct = network.get("no_proxy") or network.get("NO_PROXY") or ""
        network["no_proxy"] = direct if direct == "*" else f"127.0.0.1,localhost,::1,{direct}".rstrip(",")
    return network


def check_network_variables(inherited: Mapping[str, str]) -> Iterator[ConfigError]:
    """Yield an error for each proxy or CA variable with which kagent-runtime could not connect to anything.

    Without this check, the failure would seem to be that of whichever server an agent calls first.
    """
    network = read_network_variables(inherited)
    if path := network.get("SSL_CERT_FILE"):
        try:
            create_tls_context(path)
        except OSError:
            yield ConfigError(
                printable(f"cannot load CA certificates from `SSL_CERT_FILE={path}` (CA_FILE_INVALID)"),
                "set the variable to the path of a PEM file, or unset it",
            )
    for lowercase in ("http_proxy", "https_proxy", "all_proxy"):
        name = lowercase if lowercase in network else lowercase.upper()
        if _UNSUPPORTED_PROXY.match(network.get(name, "")) and network["no_proxy"] != "*":
            yield ConfigError(  # The URL is left out, because it may contain a password.
                f"`{name}` names a kind of proxy that agents cannot use (PROXY_UNSUPPORTED)",
                "use a URL that starts with `http://`, `https://` or `socks5://`, or unset the variable",
            )
