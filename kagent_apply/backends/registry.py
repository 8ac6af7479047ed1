"""The table of backends. Each is imported by name, so that a server loads only the one that it uses.

`--substrate embedded` selects local processes, and an address such as `dns:///api.example.com:443` selects a
Substrate cluster. The table also lists each backend's own options, so that we can reject one that the
selected backend would silently ignore.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pkgutil import resolve_name
from typing import TYPE_CHECKING, Final

from kagent_apply.errors import ConfigError
from kagent_apply.settings.model import EMBEDDED, Settings

if TYPE_CHECKING:
    from kagent_apply.backends.backend import Backend


@dataclass(frozen=True, slots=True)
class BackendEntry:
    """A backend's class, as `module:name`, and the options of `serve` that only this backend accepts.

    `refusal` and `hint` make the error for using one of those options, `{flag}`, with another backend.
    """

    location: str
    options: tuple[str, ...]
    refusal: str
    hint: str


BACKENDS: Final[Mapping[str, BackendEntry]] = {
    EMBEDDED: BackendEntry(
        "kagent_local.backend.backend:LocalBackend",
        ("commands", "echo", "max_actors", "secrets", "model", "base_url", "mcp", "mcp_env", "mcp_secrets"),
        "{flag} requires `--substrate embedded`",
        "remove {flag}",
    ),
    "dns": BackendEntry(
        "kagent_apply.backends.substrate.backend:SubstrateBackend",
        (
            "substrate_ca",
            "substrate_cert",
            "substrate_key",
            "substrate_plaintext",
            "substrate_router",
            "shared_worker_pools",
            "max_preparing",
            "delete_templates_after",
        ),
        "{flag} requires an external Substrate",
        "set `--substrate` to its address",
    ),
}
"""The backends, by the scheme of `--substrate`."""


def _find_entry(settings: Settings) -> BackendEntry:
    return BACKENDS[settings.substrate.partition(":")[0]]


def select_backend(settings: Settings) -> Backend:
    """Return the backend that `--substrate` names. Nothing is opened yet."""
    backend: Backend = resolve_name(_find_entry(settings).location)(settings)
    return backend


def check_options(settings: Settings, given: Mapping[str, str]) -> Iterator[ConfigError]:
    """Yield an error for each option that only another backend uses. `given` says where each was set."""
    for entry in BACKENDS.values():
        if entry is _find_entry(settings):
            continue
        for name in entry.options:
            if name in given:
                flag = given[name]
                yield ConfigError(entry.refusal.format(flag=flag), entry.hint.format(flag=flag))
