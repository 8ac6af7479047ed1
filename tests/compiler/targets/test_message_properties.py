"""Property tests for protobuf round trips and `ateapi` validation."""

from __future__ import annotations

from typing import Any

from google.protobuf.json_format import MessageToDict, ParseDict
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.compiler.targets.ateapi_validation import (
    check_shape,
    read_rules,
    read_template,
    validate_template,
)
from kagent_render.compiler.targets.messages import ateapi_june_pb2, ateapi_v1_pb2
from tests.compiler.targets.templates import RULES, TEMPLATE, with_field

KINDS = [
    message
    for file in (ateapi_v1_pb2.DESCRIPTOR, ateapi_june_pb2.DESCRIPTOR)
    for message in file.message_types_by_name.values()
]
TEXTS = st.text(max_size=5)
NUMBERS = {3: st.integers(-(1 << 63), (1 << 63) - 1), 5: st.integers(-(1 << 31), (1 << 31) - 1)}
VALUES: dict[int, st.SearchStrategy[Any]] = {
    **NUMBERS,
    8: st.booleans(),
    9: TEXTS,
    12: st.binary(max_size=5),
}


def value(field: Any, *, current: bool) -> st.SearchStrategy[Any]:
    if field.message_type:
        return messages(field.message_type, current=current)
    if field.enum_type:
        return st.sampled_from([known.number for known in field.enum_type.values][int(current) :])
    return VALUES[field.type]


@st.composite
def messages(draw: st.DrawFn, kind: Any, *, current: bool = False) -> Message:
    """Generate an arbitrary message. `current` excludes unspecified enum values."""
    message = GetMessageClass(kind)()
    if kind.full_name == "google.protobuf.Timestamp":
        return GetMessageClass(kind)(seconds=draw(st.integers(0, 4_000_000_000)), nanos=draw(st.just(500)))
    fields = list(kind.fields)
    for field in draw(st.sets(st.sampled_from(fields), max_size=4)) if fields else ():
        if field.message_type and field.message_type.GetOptions().map_entry:
            getattr(message, field.name).update(draw(st.dictionaries(TEXTS, TEXTS, max_size=2)))
        elif field.is_repeated:
            getattr(message, field.name).extend(draw(st.lists(value(field, current=current), max_size=2)))
        elif field.message_type:
            getattr(message, field.name).CopyFrom(draw(value(field, current=current)))
        else:
            setattr(message, field.name, draw(value(field, current=current)))
    return message


@given(st.sampled_from(KINDS).flatmap(messages))
def test_message_round_trip(message: Message) -> None:
    assert ParseDict(MessageToDict(message), type(message)()) == message
    assert type(message).FromString(message.SerializeToString()) == message


@given(messages(ateapi_v1_pb2.ActorTemplate.DESCRIPTOR, current=True))
def test_shape_check_accepts_protojson_output(message: Message) -> None:
    assert list(check_shape(MessageToDict(message), message.DESCRIPTOR)) == []  # type: ignore[arg-type]


NAMES = sorted(
    {field.json_name for kind in KINDS for field in kind.fields}
    | {field.name for kind in KINDS for field in kind.fields}
)
LEAVES = st.one_of(st.none(), st.booleans(), st.integers(), st.floats(), TEXTS, st.just("10.0.0.1"))
ANYTHING = st.recursive(
    LEAVES,
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(st.sampled_from(NAMES) | TEXTS | st.integers(), inner, max_size=4)
    ),
    max_leaves=20,
)


def field_paths(document: Any, path: tuple[str, ...] = ()) -> list[str]:
    inner = document.items() if isinstance(document, dict) else enumerate(document)
    found = []
    for step, below in inner:
        at = (*path, str(step))
        # Skip label keys with dots, which `with_field` would split.
        if "." not in str(step):
            found.append(".".join(at))
            found += field_paths(below, at) if isinstance(below, dict | list) else []
    return found


@given(st.sampled_from(field_paths(TEMPLATE)), ANYTHING)
def test_template_validation_never_raises(path: str, content: Any) -> None:
    read = read_template(with_field(TEMPLATE, path, content))
    assert isinstance(read, ateapi_v1_pb2.ActorTemplate) or read


@given(st.sampled_from(field_paths(RULES)), ANYTHING)
def test_rule_validation_never_raises(path: str, content: Any) -> None:
    read = read_rules(with_field(RULES, path, content))
    assert isinstance(read, ateapi_v1_pb2.EgressPolicyTemplate) or read


def test_cached_validation_agrees_with_full_validation() -> None:
    assert validate_template(TEMPLATE) == []
    contents: list[Any] = [
        None,
        "",
        {},
        [],
        [1],
        1,
        1.0,
        True,
        "other",
        "Not a label",
        "\ud800",
        "x" * 32_769,
    ]
    for path in field_paths(TEMPLATE):
        for content in contents:
            template = with_field(TEMPLATE, path, content)
            read = read_template(template)
            assert validate_template(template) == (read if isinstance(read, list) else []), path


SECRET = "Zq7-vX9"
VALUE_FORMATS = ["{}", "s3://{}@a", "/{}", "{}=x", "<b>{}</b>", "a\n{}", "{}.DEV"]


@given(st.sampled_from(field_paths(TEMPLATE)), st.sampled_from(VALUE_FORMATS), st.booleans())
def test_violations_never_contain_values(path: str, value_format: str, within: bool) -> None:
    content = value_format.format(SECRET)
    read = read_template(with_field(TEMPLATE, path, {"metadata": content} if within else content))
    output = (
        [f"{violation.path} {violation.message} {violation.hint}" for violation in read]
        if isinstance(read, list)
        else []
    )
    assert SECRET not in " ".join(output)
