"""Read the durations in settings and command-line options."""

from __future__ import annotations

import re
from typing import Any, Final

_UNIT_SECONDS: Final = {"ms": 0.001, "s": 1, "m": 60, "h": 3_600, "d": 86_400}
_NUMBER: Final = r"([0-9]{1,10}(?:\.[0-9]+)?|\.[0-9]+)"
_PART: Final = f"{_NUMBER}({'|'.join(_UNIT_SECONDS)})"


def parse_duration(value: Any) -> Any:
    """Convert text such as `90`, `500ms` or `1h30m` to seconds. Return any other type of value unchanged.

    Raises:
        ValueError: The text is not a duration.
    """
    if not isinstance(value, str):
        return value
    if re.fullmatch(f"-?{_NUMBER}", value):
        return float(value)
    if not re.fullmatch(f"(?:{_PART})+", value):
        raise ValueError("must be a number of seconds, or a duration such as `90s`, `1h30m` or `30d`")
    return sum(float(number) * _UNIT_SECONDS[unit] for number, unit in re.findall(_PART, value))
