"""Read the MCP servers in a plugin's `mcp.json`, for runtimes that start them.

The rules follow kagent's loader, `go/core/v2/agentplugins/materialize.go`. That loader skips a server with an
invalid setting. Such a server is listed here anyway, because another release may accept it.
"""

from __future__ import annotations

import hashlib
import json
from typing import Any, Final

from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.manifests.credentials import NOT_SHOWN, may_be_credential, public_url, redact_credentials
from kagent_render.manifests.packages.package import Package, PluginServer

MCP_FILE: Final = "mcp.json"


class _Members(list[tuple[str, Any]]):
    """The members of a JSON object, in order and with their duplicates."""

    def find(self, key: str) -> list[Any]:
        """Return the values that Go's decoder reads for a field. It ignores case, and allows duplicates."""
        return [value for name, value in self if name.casefold() == key.casefold()]

    def find_text(self, key: str) -> str:
        """Return the last string among the values of a field, or ""."""
        return next((value for value in reversed(self.find(key)) if isinstance(value, str)), "")


def read_servers(plugin: Package) -> tuple[PluginServer, ...]:
    """Return the servers in a plugin's `mcp.json`, sorted by name, or none if it is not valid JSON."""
    if MCP_FILE not in plugin.files:
        return ()
    try:
        # Like Go's decoder, this reads the first value and ignores any text after it.
        decoder = json.JSONDecoder(object_pairs_hook=_Members)
        document, _ = decoder.raw_decode(plugin.files[MCP_FILE].data.decode(errors="replace").lstrip())
    except (ValueError, RecursionError):
        return ()
    servers = {}
    for section in document.find("mcpServers") if isinstance(document, _Members) else ():
        for name, entry in section if isinstance(section, _Members) else ():
            if isinstance(entry, _Members):
                servers[name] = _read_server(name, entry)
    return tuple(servers[name] for name in sorted(servers))


def _read_server(name: str, entry: _Members) -> PluginServer:
    digest = "sha256:" + hashlib.sha256(json.dumps(entry).encode()).hexdigest()
    url, command = entry.find_text("url"), entry.find_text("command")
    if url and not command:
        return PluginServer(sanitize_text(name), url=public_url(url), digest=digest)
    words = [command or "(unknown)"]
    for arguments in entry.find("args")[-1:]:
        words += (word for word in arguments if isinstance(word, str)) if isinstance(arguments, list) else ()
    return PluginServer(sanitize_text(name), command=_format_command(words), digest=digest)


def _format_command(words: list[str]) -> str:
    """Join a command and its arguments, without anything that may be a credential."""
    shown = []
    for previous, word in zip(["", *words], words, strict=False):
        option, equals, value = word.partition("=")
        if "://" in word:
            shown.append(public_url(word))
        elif equals and may_be_credential(option, value):
            shown.append(f"{option}={NOT_SHOWN}")
        elif previous.startswith("-") and "=" not in previous and may_be_credential(previous, word):
            shown.append(NOT_SHOWN)
        else:
            shown.append(redact_credentials(word, NOT_SHOWN))
    return sanitize_text(" ".join(shown))
