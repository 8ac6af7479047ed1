"""Point the settings of an MCP server at the replacement that the user gave with `--mcp`.

With `--mcp git=http://localhost:8080/mcp`, an agent keeps its tool list and timeouts but calls another URL.
The original server's Secrets were not meant for that URL, so headers that use them are dropped by default.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from kagent_render.compiler.resolve.mcp import CREDENTIAL_PREFIX
from kagent_runtime.config import ServerParams


@dataclass(frozen=True, slots=True)
class Endpoint:
    """A replacement URL for an MCP server. With `keeps_secrets`, the server's Secrets are sent there too."""

    url: str
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    keeps_secrets: bool = False

    def replace(self, server: ServerParams, *, sse: bool) -> tuple[ServerParams, bool]:
        """Return `server`'s settings with this endpoint's URL and headers, and whether to use SSE."""
        headers = {
            name: value
            for name, value in server.headers.items()
            if (self.keeps_secrets or CREDENTIAL_PREFIX not in value) and name.lower() not in self.headers
        }
        # The same path, as with a port forward, keeps the transport. Otherwise `/sse` selects SSE.
        path, old = urlsplit(self.url).path, urlsplit(server.url).path
        changes = {"url": self.url, "headers": {**headers, **self.headers}}
        return server.model_copy(update=changes), sse if path == old else path.endswith("/sse")
