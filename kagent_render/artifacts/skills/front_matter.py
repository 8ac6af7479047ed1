"""The YAML front matter of a SKILL.md, read as the Agent Skills reference validator reads it.

YAML in which every scalar is text: no flow style, anchors, tags or duplicate keys.

This is the dialect of the Agent Skills reference validator.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Iterator


FrontMatter = dict[str, Any]
_DELIMITER: Final = "---"
_MAX_LENGTH: Final = 1 << 16

_MAX_DEPTH: Final = 20
_RESERVED_SCALARS: Final = ("<<", "=")
"""What YAML 1.1 gives a meaning of its own (its merge and value types) unless it is quoted."""

_YAML_1_2_SUBSTITUTES: Final = {0x85: "\u2003", 0x2028: "\u2003", 0x2029: "\u2003", 0xFEFF: "\ufffd"}
"""What ends a line in YAML 1.1, or is passed over there, is a character as others in YAML 1.2."""


class FrontMatterError(Exception):  # noqa: N818  (names what is wrong, as every failure here does)
    """The file does not start with usable front matter; the message completes `SKILL.md ...`."""


def parse_front_matter(data: bytes) -> FrontMatter:
    """The front matter's mapping: values are text, lists or mappings; raises FrontMatterInvalid."""
    try:
        text = data.decode()
    except UnicodeDecodeError:
        raise FrontMatterError("is not UTF-8") from None
    try:
        value = read_plain_yaml(_extract_front_matter(text))
    except PlainYamlError as error:
        location = f" in line {error.line + 1}" if error.line else ""
        raise FrontMatterError(f"has front matter that {error.message}{location}") from None
    if not isinstance(value, dict):
        raise FrontMatterError("has front matter that is not a YAML mapping")
    return value


def _extract_front_matter(text: str) -> str:
    lines = text.replace("\r\n", "\n").replace("\r", "\n").split("\n")
    if lines[0].rstrip() != _DELIMITER:
        raise FrontMatterError("does not start with a line `---`")
    length = 0
    for number, line in enumerate(lines[1:], 1):
        if line.rstrip() == _DELIMITER:
            return "\n".join(lines[1:number])
        length += len(line) + 1
        if length > _MAX_LENGTH:
            raise FrontMatterError("has front matter of more than 65,536 characters")
    raise FrontMatterError("has front matter that no second line `---` closes")


class PlainYamlError(Exception):  # noqa: N818  (names what is wrong, as every failure here does)
    """Text that is not of this dialect; the message completes `FILE ...`, `line` counts from 1."""

    def __init__(self, message: str, line: int | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.line = line


def read_plain_yaml(text: str) -> object:
    """The one document of `text`, as text, lists and mappings; raises PlainYamlInvalid."""
    import yaml

    # The reference's scanner descends from PyYAML's own, which judges tabs otherwise than libyaml.
    loader = yaml.SafeLoader if "\t" in text else yaml.CLoader
    events = yaml.parse(text.translate(_YAML_1_2_SUBSTITUTES), Loader=loader)
    try:
        documents = list(_read_documents(events))
    except yaml.YAMLError as error:
        raise _syntax_error(error) from None
    if len(documents) != 1:
        raise PlainYamlError("is not one YAML document")
    return documents[0]


def _syntax_error(error: Any) -> PlainYamlError:
    mark = getattr(error, "problem_mark", None)
    line = None if mark is None else mark.line + 1
    if "'\\t'" in (getattr(error, "problem", None) or ""):
        return PlainYamlError("has a tab where YAML takes spaces alone", line)
    return PlainYamlError("is not YAML", line)


def _read_documents(events: Iterator[Any]) -> Iterator[object]:
    import yaml

    for event in events:
        if isinstance(event, yaml.DocumentStartEvent):
            yield _read_node(next(events), events, 0)
        if isinstance(event, yaml.DocumentEndEvent) and event.explicit:
            raise PlainYamlError("has an end-of-document mark")


def _read_node(event: Any, events: Iterator[Any], depth: int) -> object:
    import yaml

    line = event.start_mark.line + 1
    if isinstance(event, yaml.AliasEvent) or event.anchor is not None or event.tag is not None:
        raise PlainYamlError("uses a YAML anchor, alias or tag", line)
    if isinstance(event, yaml.ScalarEvent):
        if event.implicit[0] and event.value in _RESERVED_SCALARS:
            raise PlainYamlError(f"has a `{event.value}` without quotes", line)
        return str(event.value)
    if event.flow_style:
        raise PlainYamlError("uses YAML flow style", line)
    if depth == _MAX_DEPTH:
        raise PlainYamlError("is nested too deeply", line)
    if isinstance(event, yaml.SequenceStartEvent):
        return [_read_node(item, events, depth + 1) for item in _events_until(events, yaml.SequenceEndEvent)]
    return _read_mapping(events, depth)


def _read_mapping(events: Iterator[Any], depth: int) -> dict[str, object]:
    import yaml

    mapping: dict[str, object] = {}
    for event in _events_until(events, yaml.MappingEndEvent):
        key = _read_node(event, events, depth + 1)
        if not isinstance(key, str):
            raise PlainYamlError("has a key that is not text", event.start_mark.line + 1)
        if key in mapping:
            raise PlainYamlError("has the same key twice", event.start_mark.line + 1)
        mapping[key] = _read_node(next(events), events, depth + 1)
    return mapping


def _events_until(events: Iterator[Any], end: type) -> Iterator[Any]:
    for event in events:
        if isinstance(event, end):
            return
        yield event
