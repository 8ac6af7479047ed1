"""Run instances of the agents that are committed to a Git repository.

`serve` starts a server and requires the `apply` extra, or `local` to run agents on this machine.
`Client` calls a server and requires the `client` extra.
They are imported on first use, which keeps `kagent-apply --version` fast.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from kagent_apply.errors import ApplyError, ConfigError, RequestError, ServerUnreachableError

if TYPE_CHECKING:
    from kagent_apply.client import Chat, Client
    from kagent_apply.server.app import RunningServer, serve
    from kagent_apply.settings.model import Settings
    from kagent_runtime.protocol.approvals import Decision, ToolCall

__version__ = "0.1.0"
__all__ = [
    "ApplyError",
    "Chat",
    "Client",
    "ConfigError",
    "Decision",
    "RequestError",
    "RunningServer",
    "ServerUnreachableError",
    "Settings",
    "ToolCall",
    "serve",
]

_MODULES = {
    "Chat": ".client",
    "Client": ".client",
    "Decision": "kagent_runtime.protocol.approvals",
    "RunningServer": ".server.app",
    "Settings": ".settings.model",
    "ToolCall": "kagent_runtime.protocol.approvals",
    "serve": ".server.app",
}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(_MODULES[name], __name__), name)
