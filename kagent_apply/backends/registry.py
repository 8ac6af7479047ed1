"""The table of backends."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from kagent_apply.backends.backend import Backend
from kagent_apply.backends.local.backend import LocalBackend
from kagent_apply.backends.substrate.backend import SubstrateBackend
from kagent_apply.errors import ConfigError
from kagent_apply.settings.model import EMBEDDED, Settings, flag_name

BACKENDS: Final[Mapping[str, type[Backend]]] = {EMBEDDED: LocalBackend, "dns": SubstrateBackend}
"""The backends, by the scheme of `--substrate`."""


def select_backend(settings: Settings) -> Backend:
    """Return the backend that `--substrate` names. Nothing is opened yet."""
    return BACKENDS[settings.substrate.partition(":")[0]](settings)


def check_options(selected: Backend, given: Collection[str]) -> Iterator[ConfigError]:
    """Yield an error for each given option that belongs to another backend, and so would be ignored."""
    for backend in BACKENDS.values():
        for name in backend.options:
            if name in given and name not in selected.options:
                yield backend.reject_option(flag_name(name))
