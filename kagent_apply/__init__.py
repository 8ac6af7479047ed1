"""Run instances of the agents that are committed to a Git repository.

Use `serve` to start a server and `Client` to call one. Both require the `apply` extra. They are imported on
first use, which keeps `kagent-apply --version` fast.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from kagent_apply.errors import ApplyError, ConfigError, RequestError, ServerUnreachableError

if TYPE_CHECKING:
    from kagent_apply.client import Client
    from kagent_apply.server.app import RunningServer, serve
    from kagent_apply.settings.model import Settings

__all__ = [
    "ApplyError",
    "Client",
    "ConfigError",
    "RequestError",
    "RunningServer",
    "ServerUnreachableError",
    "Settings",
    "serve",
]

_MODULES = {
    "Client": "client",
    "RunningServer": "server.app",
    "Settings": "settings.model",
    "serve": "server.app",
}


def __getattr__(name: str) -> object:
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"{__name__}.{_MODULES[name]}"), name)
