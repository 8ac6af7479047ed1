"""Find the AgentConfig values that kagent-adk ignores.

This script runs in the ADK environment. It reads `[{"config": {...}, "card": {...}}]` and changes one value
at a time. A value is unread if the parsed configuration stays the same, and unused if the resulting agent
does.
"""

from __future__ import annotations

import copy
import json
import sys
from collections.abc import Iterator
from typing import Any

from a2a.types import AgentCard
from kagent.adk import AgentConfig
from pydantic import ValidationError


def leaf_paths(value: Any, path: str = "") -> Iterator[str]:
    if isinstance(value, dict) and value:
        for key, below in value.items():
            yield from leaf_paths(below, f"{path}.{key}" if path else key)
    elif isinstance(value, list) and value and isinstance(value[0], dict):
        for index, below in enumerate(value):
            yield from leaf_paths(below, f"{path}.{index}")
    else:
        yield path


def mutate(config: Any, path: str) -> Any:
    changed = copy.deepcopy(config)
    *above, last = path.split(".")
    holder = changed
    for step in above:
        holder = holder[int(step) if isinstance(holder, list) else step]
    holder[last] = _different_value(holder[last])
    return changed


def _different_value(value: Any) -> Any:
    if isinstance(value, bool):
        return not value
    if isinstance(value, (int, float)):
        return value + 1
    if isinstance(value, list):
        return [*value, "another"]
    return {"another": "another"} if isinstance(value, dict) else f"{value}-another"


def describe_config(config: Any) -> str:
    try:
        return repr(_validate(config))
    except ValidationError as error:
        return f"refused: {error}"


def describe_agent(config: Any) -> str:
    try:
        known = _validate(config)
        agent = known.to_agent("agent")
    except ValueError as error:
        return f"refused: {error}"
    toolsets = [_attributes(tool) for tool in agent.tools]
    instruction = agent.static_instruction, agent.description, known.stream, known.session_db_url
    return repr((_attributes(agent.model), toolsets, instruction))


def _validate(config: Any) -> AgentConfig:
    return AgentConfig.model_validate(copy.deepcopy(config))  # validation mutates its input


def _attributes(value: Any) -> Any:
    if callable(value) and getattr(value, "__closure__", None):
        return [_attributes(cell.cell_contents) for cell in value.__closure__]
    if hasattr(value, "verify_mode"):
        return value.verify_mode, value.check_hostname
    if not hasattr(value, "__dict__") or callable(value):
        return repr(value)
    kept = {"_connection_params", "tool_filter", "header_provider"}
    attributes = {name: below for name, below in vars(value).items() if name in kept or name[0] != "_"}
    return type(value).__name__, {name: _attributes(below) for name, below in attributes.items()}


def analyze(config: Any, card: Any) -> dict[str, Any]:
    before, agent = describe_config(config), describe_agent(config)
    if before.startswith("refused"):
        return {"refused": before, "unread": [], "unused": [], "card": _invalid_card_fields(card)}
    unread = [path for path in leaf_paths(config) if describe_config(mutate(config, path)) == before]
    unused = [path for path in leaf_paths(config) if describe_agent(mutate(config, path)) == agent]
    return {
        "refused": "",
        "unread": unread,
        "unused": sorted(set(unused) - set(unread)),
        "card": _invalid_card_fields(card),
    }


def _invalid_card_fields(card: Any) -> list[str]:
    try:
        # The ADK environment has the A2A 0.3 SDK.
        AgentCard.model_validate(card)  # type: ignore[attr-defined]
    except ValidationError as error:
        return [".".join(str(step) for step in one["loc"]) for one in error.errors()]
    return []


def main() -> None:
    json.dump([analyze(one["config"], one["card"]) for one in json.load(sys.stdin)], sys.stdout)


if __name__ == "__main__":
    main()
