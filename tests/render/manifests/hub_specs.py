"""Convert a manifest to the internal model."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    pass


def hub_spec(index: Any) -> Any:
    tables = (
        index.harnesses,
        index.templates,
        index.model_configs,
        index.mcp_servers,
        index.agent_plugins,
    )
    return next((value.spec for table in tables for value in table.values()), None)
