"""Convert a manifest to the internal model."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    pass


def hub_spec(inventory: Any) -> Any:
    tables = (
        *(inventory.harnesses, inventory.templates, inventory.model_configs, inventory.mcp_servers),
        inventory.agent_plugins,
    )
    return next((value.spec for table in tables for value in table.values()), None)
