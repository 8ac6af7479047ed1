"""Serialize YAML byte for byte like Go's sigs.k8s.io/yaml, which the kube-agents operator uses.

That library wraps yaml.v2, a port of libyaml. Given the same key order and scalar styles, libyaml's emitter
therefore produces the same bytes.

The exact bytes matter because the text becomes an entry of the agent's ConfigMap, which we must reproduce.
"""

from __future__ import annotations

import functools
import itertools
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

import yaml
from yaml import events
from yaml.events import Event

from kagent_render.common.formats.yaml_scalars import (
    format_go_float,
    is_timestamp,
    resolve_plain,
    to_json_value,
)

_END_MARK: Final = "...\n"
_WIDTH: Final = 80
_MIN_INT64: Final = -(2**63)
_MAX_UINT64: Final = 2**64 - 1
# YAML 1.1 reads text such as `12:30` as a number in base 60, so yaml.v2 quotes it.
_SEXAGESIMAL: Final = re.compile(r"[-+]?[0-9][0-9_]*(?::[0-5]?[0-9])+(?:\.[0-9_]*)?")

_INT64_OFFSET: Final = 2**63


def marshal_yaml(value: Mapping[str, Any]) -> str:
    """Serialize plain data with string keys as the kube-agents operator does."""
    stream = list(_document_events(value))
    text: str = yaml.emit(stream, Dumper=yaml.CDumper, width=_WIDTH, allow_unicode=True)
    # libyaml adds an end marker after a final `|+` block, but yaml.v2 does not.
    return text.removesuffix(_END_MARK) if text.endswith(f"\n{_END_MARK}") else text


def _document_events(value: Mapping[str, Any]) -> Iterator[Event]:
    yield events.StreamStartEvent()
    yield events.DocumentStartEvent(explicit=False)
    yield from _node_events(dict(value))
    yield events.DocumentEndEvent(explicit=False)
    yield events.StreamEndEvent()


def _node_events(value: Any) -> Iterator[Event]:
    if isinstance(value, dict):
        yield events.MappingStartEvent(None, None, implicit=True, flow_style=False)
        for key in natural_order(value):
            yield _scalar_event(key)
            yield from _node_events(value[key])
        yield events.MappingEndEvent()
    elif isinstance(value, list):
        yield events.SequenceStartEvent(None, None, implicit=True, flow_style=False)
        for item in value:
            yield from _node_events(item)
        yield events.SequenceEndEvent()
    else:
        yield _scalar_event(value)


def _scalar_event(value: Any) -> Event:
    text = value if isinstance(value, str) else _format_scalar(value)
    style = _string_style(value) if isinstance(value, str) else None
    return events.ScalarEvent(anchor=None, tag=None, implicit=(True, True), value=text, style=style)


def _string_style(text: str) -> str | None:
    """Choose how to write a string in YAML: as a `|` block, in double quotes, or unquoted (None)."""
    if "\n" in text:
        return "|"
    return None if _is_plain(text) else '"'


def _is_plain(text: str) -> bool:
    """Return whether YAML 1.1 reads the unquoted text as a string."""
    if is_timestamp(text) or _SEXAGESIMAL.fullmatch(text):
        return False
    return isinstance(resolve_plain(text), str)


def _format_scalar(value: float | bool | None) -> str:
    """Format a number, boolean or null as Go does, treating every number as a float64."""
    if value is None or isinstance(value, bool):
        return {None: "null", True: "true", False: "false"}[value]
    number = to_json_value(float(value))
    if isinstance(number, int) and _MIN_INT64 <= number <= _MAX_UINT64:
        return str(number)
    return format_go_float(float(value))


def natural_order(keys: Iterable[str]) -> list[str]:
    """Sort keys as yaml.v2 does: non-letters first, and digits by numeric value (`a2` before `a10`)."""
    return sorted(keys, key=functools.cmp_to_key(_compare_keys))


def _compare_keys(one: str, other: str) -> int:
    for index in range(min(len(one), len(other))):
        if one[index] != other[index]:
            return -1 if _sort_weight(one, other, index) < _sort_weight(other, one, index) else 1
    return len(one) - len(other)


def _sort_weight(text: str, other: str, index: int) -> tuple[int, ...]:
    """Return a key for ordering the YAML key `text` against `other`, which first differs at `index`."""
    character = ord(text[index])
    if text[index].isalpha() or other[index].isalpha():
        return int(text[index].isalpha()), character
    # A zero that follows a non-zero digit is significant, unlike a leading zero.
    within = "0" in (text[index], other[index]) and _ends_in_number(text[:index])
    return (*_parse_digits(text, index, int(within)), character)


def _ends_in_number(text: str) -> bool:
    """Return whether the trailing digits of `text` include a non-zero digit."""
    return any(digit != "0" for digit in itertools.takewhile(str.isdecimal, reversed(text)))


def _parse_digits(text: str, index: int, number: int) -> tuple[int, int]:
    """Read the digits at `index`, append them to `number`, and return (value, end index).

    For example, 1 followed by "23" gives 123. The value wraps around on overflow, like Go's int64.
    """
    for digit in itertools.takewhile(str.isdecimal, text[index:]):
        number = (number * 10 + ord(digit) - ord("0") + _INT64_OFFSET) % (2 * _INT64_OFFSET) - _INT64_OFFSET
        index += 1
    return number, index
