"""Parse the YAML front matter of a SKILL.md file.

This accepts the same YAML subset as the Agent Skills reference validator. Every scalar is a string, and flow
style, anchors, tags and duplicate keys are not allowed.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from kagent_render.errors import RenderError

FrontMatter = dict[str, Any]
_DELIMITER: Final = "---"
_MAX_LENGTH: Final = 1 << 16

_MAX_DEPTH: Final = 20
_RESERVED_SCALARS: Final = ("<<", "=")
"""The YAML 1.1 merge and value keys, which must be quoted to be used as strings."""

_YAML_1_2_SUBSTITUTES: Final = {0x85: "\u2003", 0x2028: "\u2003", 0x2029: "\u2003", 0xFEFF: "\ufffd"}
"""Replacements for characters that are special to PyYAML (YAML 1.1) but ordinary in YAML 1.2."""


class FrontMatterError(RenderError):
    """The front matter is missing or invalid. The caller prefixes the message with the file name."""


def parse_front_matter(data: bytes) -> FrontMatter:
    """Return the front matter as a mapping. Raises FrontMatterError if it is missing or invalid."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        raise FrontMatterError("is not UTF-8") from None
    value = _parse_yaml(_extract_front_matter(text))
    if not isinstance(value, dict):
        raise FrontMatterError("has front matter that is not a YAML mapping")
    return value


def _extract_front_matter(text: str) -> str:
    lines = text.replace("\r\n", "\n").replace("\r", "\n").split("\n")
    if lines[0].rstrip() != _DELIMITER:
        raise FrontMatterError("does not start with a `---` line")
    length = 0
    for number, line in enumerate(lines[1:], 1):
        if line.rstrip() == _DELIMITER:
            return "\n".join(lines[1:number])
        length += len(line) + 1
        if length > _MAX_LENGTH:
            raise FrontMatterError("has front matter of more than 65,536 characters")
    raise FrontMatterError("has front matter without a closing `---` line")


def _yaml_error(problem: str, line: int | None = None) -> FrontMatterError:
    """Create an error for a 1-based line of the YAML text, which starts on line 2 of the file."""
    location = f" on line {line + 1}" if line else ""
    return FrontMatterError(f"has front matter that {problem}{location}")


def _parse_yaml(text: str) -> object:
    import yaml

    # The reference validator handles tabs like PyYAML's Python scanner, which differs from libyaml.
    loader = yaml.SafeLoader if "\t" in text else yaml.CLoader
    events = yaml.parse(text.translate(_YAML_1_2_SUBSTITUTES), Loader=loader)
    try:
        documents = list(_read_documents(events))
    except yaml.YAMLError as error:
        raise _syntax_error(error) from None
    if len(documents) != 1:
        raise _yaml_error("is not a single YAML document")
    return documents[0]


def _syntax_error(error: Any) -> FrontMatterError:
    mark = getattr(error, "problem_mark", None)
    line = None if mark is None else mark.line + 1
    if "'\\t'" in (getattr(error, "problem", None) or ""):
        return _yaml_error("uses a tab instead of spaces", line)
    return _yaml_error("is not valid YAML", line)


def _read_documents(events: Iterator[Any]) -> Iterator[object]:
    import yaml

    for event in events:
        if isinstance(event, yaml.DocumentStartEvent):
            yield _read_node(next(events), events, 0)
        if isinstance(event, yaml.DocumentEndEvent) and event.explicit:
            raise _yaml_error("has an end-of-document marker")


def _read_node(event: Any, events: Iterator[Any], depth: int) -> object:
    import yaml

    line = event.start_mark.line + 1
    if isinstance(event, yaml.AliasEvent) or event.anchor is not None or event.tag is not None:
        raise _yaml_error("uses a YAML anchor, alias or tag", line)
    if isinstance(event, yaml.ScalarEvent):
        if event.implicit[0] and event.value in _RESERVED_SCALARS:
            raise _yaml_error(f"has an unquoted `{event.value}`", line)
        return str(event.value)
    if event.flow_style:
        raise _yaml_error("uses YAML flow style", line)
    if depth == _MAX_DEPTH:
        raise _yaml_error("is nested too deeply", line)
    if isinstance(event, yaml.SequenceStartEvent):
        return [_read_node(item, events, depth + 1) for item in _events_until(events, yaml.SequenceEndEvent)]
    return _read_mapping(events, depth)


def _read_mapping(events: Iterator[Any], depth: int) -> dict[str, object]:
    import yaml

    mapping: dict[str, object] = {}
    for event in _events_until(events, yaml.MappingEndEvent):
        key = _read_node(event, events, depth + 1)
        if not isinstance(key, str):
            raise _yaml_error("has a key that is not a string", event.start_mark.line + 1)
        if key in mapping:
            raise _yaml_error("has a duplicate key", event.start_mark.line + 1)
        mapping[key] = _read_node(next(events), events, depth + 1)
    return mapping


def _events_until(events: Iterator[Any], end: type) -> Iterator[Any]:
    for event in events:
        if isinstance(event, end):
            return
        yield event
