"""The CPU and memory limits of a sandbox, which both a Harness and `kagent-render.yaml` can set."""

import re
from decimal import Decimal
from typing import Annotated, Any, Final

from pydantic import AfterValidator

from kagent_render.manifests.schemas.base import CustomMessage, StrictModel, StringCheck

_CPU: Final = r"^([0-9]{1,6}m|[0-9]{1,3}(\.[0-9]{1,3})?)$"
"""Matches a CPU quantity, such as `500m` or `1.5`."""
_MEMORY: Final = r"^([0-9]{1,6}(?:\.[0-9]{1,3})?)([MGT]i?)$"
"""Captures the number and the unit of a quantity such as `512Mi`."""
_MEMORY_UNITS: Final = {"M": 10**6, "G": 10**9, "T": 10**12, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40}


def _parse_millicores(value: object) -> int:
    text = str(value)
    if not re.fullmatch(_CPU, text) or not (number := Decimal(text.removesuffix("m"))):
        raise ValueError("not a positive CPU quantity")
    return int(number if text.endswith("m") else number * 1000)


def parse_bytes(text: str) -> int:
    """Convert a quantity such as `512Mi` to bytes. Return 0 if it is invalid."""
    match = re.fullmatch(_MEMORY, text)
    return int(Decimal(match[1]) * _MEMORY_UNITS[match[2]]) if match else 0


Cpu = Annotated[
    Any,
    AfterValidator(_parse_millicores),
    CustomMessage("the CPU limit must be from `1m` to `999999m`", "use a quantity such as `500m` or `2`"),
]
Memory = Annotated[
    str,
    StringCheck(
        "the memory limit must be a positive number with the unit `Mi`, `Gi`, `Ti`, `M`, `G` or `T`",
        lambda text: parse_bytes(text) > 0,
        "use a quantity such as `512Mi` or `2Gi`",
        schema={"pattern": _MEMORY},
    ),
]


class ResourcesSpec(StrictModel):
    """Resource limits of each sandbox."""

    cpu: Cpu | None = None
    """CPU limit, such as `500m` or `2`. Defaults to 1."""
    memory: Memory | None = None
    """Memory limit, such as `512Mi`. Defaults to `1Gi`."""
