"""Parse and validate committed `ateapi/v1` resources. Importing this module loads protobuf.

Validation is stricter than protojson, which also accepts snake_case names, numeric enums and nulls.
Allowing only one form keeps diffs and digests meaningful.
"""

from __future__ import annotations

import dataclasses
import functools
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any, Final, TypeVar, cast

from google.protobuf import json_format
from google.protobuf.descriptor import Descriptor, EnumDescriptor, FieldDescriptor
from google.protobuf.message import Message
from google.protobuf.timestamp_pb2 import Timestamp

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.diagnostics.wording import suggest_field
from kagent_render.compiler.targets.ateapi_rules import RULES, UNCONSTRAINED, FieldRule, check_count
from kagent_render.compiler.targets.base import SchemaViolation, is_safe_field_name
from kagent_render.compiler.targets.messages import ateapi_v1_pb2
from kagent_render.manifests.syntax import is_label_key, is_label_value

Rules = Mapping[str, FieldRule]
_Read = TypeVar("_Read", bound="Message")

_WORD_BREAK: Final = re.compile("_([a-z])")
_SURROGATE: Final = re.compile("[\ud800-\udfff]")
_DECIMAL: Final = re.compile(r"0|-?[1-9][0-9]{0,18}")
_TIME: Final = "google.protobuf.Timestamp"

_TYPE_NAMES: Final = {3: "an integer", 5: "an integer", 8: "`true` or `false`", 9: "a string"}


_SNAKE: Final = {"mountPath": "mount_path"}

_ONE_OF: Final = {
    "Volume": ("durableDir", "systemInfo"),
    "SystemInfoDataSource": ("actorMetadata", "trustBundle"),
    "EgressRule": ("http", "https", "tlsPassthrough"),
    "Ports": ("all", "numbers"),
    "CredentialHeader": ("credentialUri", "actorJwt"),
}
"""Groups of fields of which exactly one must be set."""

_PORTS = {"http": 80, "https": 443}

_MAX_CACHED_LENGTH: Final = 16_384


def read_template(value: Mapping[str, Any]) -> ateapi_v1_pb2.ActorTemplate | list[SchemaViolation]:
    """Parse an ActorTemplate, or return all validation errors."""
    if isinstance(value, Mapping) and "spec" in value:
        message = "this is a Kubernetes object, not an `ateapi` resource"
        return [SchemaViolation(("spec",), message, "render the project with target `ateapi/v1`")]
    return _read(value, ateapi_v1_pb2.ActorTemplate())


def read_rules(value: Sequence[Any]) -> ateapi_v1_pb2.EgressPolicyTemplate | list[SchemaViolation]:
    """Parse a list of egress rules, or return all validation errors.

    Error paths are relative to the list, such as `[0].https.hostnames[1]`.
    """
    read = _read({"rules": value}, ateapi_v1_pb2.EgressPolicyTemplate())
    if isinstance(read, list):
        return [dataclasses.replace(violation, field=violation.field[1:]) for violation in read]
    return read


def validate_template(value: dict[str, Any]) -> list[SchemaViolation]:
    """Return the errors that `read_template` finds in JSON data, reusing results for similar templates.

    Most ActorTemplates of a Harness differ only in their name and environment values. No rule relates these
    to other fields, so the valid ones are replaced with a constant and the result for that copy is cached.
    """
    try:
        containers = [
            {**container, "env": [_mask(variable, "EnvVar", "value") for variable in container["env"]]}
            for container in value["containers"]
        ]
        metadata = _mask(value["metadata"], "ResourceMetadata", "name")
        # An empty `env` could have been a value of the wrong type, such as `{}`.
        if containers and all(container["env"] for container in containers):
            value = {**value, "metadata": metadata, "containers": containers}
    except (KeyError, TypeError, AttributeError):
        pass  # a template with another structure is validated as it is
    return _validate(read_template, value)


def validate_rules(value: Sequence[Any]) -> list[SchemaViolation]:
    """Return the errors that `read_rules` finds in JSON data, reusing results for identical rules."""
    return _validate(read_rules, value)


def _mask(value: dict[str, Any], message: str, field: str) -> dict[str, Any]:
    """Replace a string field with a constant if it is set and valid."""
    text = value.get(field)
    if text and _is_text(text) and not any(_check_value_limits(text, RULES[f"{message}.{field}"], ())):
        return {**value, field: "valid"}
    return value


def _validate(read: Callable[[Any], object], value: object) -> list[SchemaViolation]:
    encoded = json.dumps(value, ensure_ascii=False)
    result = _read_cached(read, encoded) if len(encoded) <= _MAX_CACHED_LENGTH else read(value)
    return list(result) if isinstance(result, list) else []


@functools.lru_cache(maxsize=256)
def _read_cached(read: Callable[[Any], object], encoded: str) -> object:
    return read(json.loads(encoded))


def _read(value: Mapping[str, Any], message: _Read) -> _Read | list[SchemaViolation]:
    if violations := list(check_shape(value, cast("Descriptor", message.DESCRIPTOR))):
        return violations
    json_format.ParseDict(_to_builtin_types(value), message)
    return list(check_limits(message)) or message


def _to_builtin_types(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {key: _to_builtin_types(inner) for key, inner in value.items()}
    return [_to_builtin_types(inner) for inner in value] if isinstance(value, list | tuple) else value


def check_shape(value: object, message: Descriptor, path: FieldPath = ()) -> Iterator[SchemaViolation]:
    """Report unknown fields and values of the wrong type."""
    if message.full_name == _TIME:
        yield from _check_timestamp(value, path)
    elif not isinstance(value, Mapping):
        yield _wrong_type(value, path, "a mapping")
    else:
        fields = {field.json_name: field for field in message.fields}
        for key, inner in value.items():
            known = fields.get(key) if isinstance(key, str) else None
            if known is None:
                yield _unknown_field(key, message, path)
            else:
                yield from _check_field_shape(inner, known, (*path, key))


def _unknown_field(key: object, message: Descriptor, path: FieldPath) -> SchemaViolation:
    if not isinstance(key, str) or not is_safe_field_name(key):
        return SchemaViolation(path, f"invalid field name in `{message.name}`", "remove it")
    at = (*path, key)
    name = _WORD_BREAK.sub(lambda letter: letter[1].upper(), key)
    current = [field.json_name for field in message.fields]
    if name in current:
        return SchemaViolation(at, f"`{key}` must be written in camelCase", f"write `{name}`")
    near = suggest_field(key, current)
    hint = f"write `{near}`" if near else "remove the field"
    return SchemaViolation(at, f"unknown field `{key}` in `{message.name}`", hint)


def _check_field_shape(value: object, field: FieldDescriptor, path: FieldPath) -> Iterator[SchemaViolation]:
    if field.message_type and field.message_type.GetOptions().map_entry:
        yield from _check_map(value, path)
    elif not field.is_repeated:
        yield from _check_value_type(value, field, path)
    elif not isinstance(value, list | tuple):
        yield _wrong_type(value, path, "a list")
    elif violations := list(_check_list_length(value, field, path)):
        yield from violations
    else:
        for index, inner in enumerate(value):
            yield from _check_value_type(inner, field, (*path, index))


def _check_list_length(
    value: Sequence[object], field: FieldDescriptor, path: FieldPath
) -> Iterator[SchemaViolation]:
    """Reject an oversized list early, to avoid reporting an error for every item."""
    message = cast("Descriptor", field.containing_type)
    rule = RULES.get(f"{message.name}.{field.json_name}", UNCONSTRAINED)
    if value:
        yield from check_count(len(value), rule, path)


def _check_map(value: object, path: FieldPath) -> Iterator[SchemaViolation]:
    if not isinstance(value, Mapping):
        yield _wrong_type(value, path, "a mapping")
    elif not all(_is_text(text) for entry in value.items() for text in entry):
        yield SchemaViolation(path, "keys and values must be strings", "quote them")


def _check_value_type(value: object, field: FieldDescriptor, path: FieldPath) -> Iterator[SchemaViolation]:
    if field.message_type:
        yield from check_shape(value, field.message_type, path)
    elif field.enum_type:
        yield from _check_enum(value, field.enum_type, path)
    elif not _TYPE_CHECKS[field.type](value):
        yield _wrong_type(value, path, _TYPE_NAMES[field.type])


def _check_enum(value: object, enum: EnumDescriptor, path: FieldPath) -> Iterator[SchemaViolation]:
    names = [known.name for known in enum.values if known.number]
    if value not in names or not isinstance(value, str):
        hint = f"write `{'`, `'.join(names[:-1])}` or `{names[-1]}`"
        yield SchemaViolation(path, f"the value must be a `{enum.name}` name", hint)


def _check_timestamp(value: object, path: FieldPath) -> Iterator[SchemaViolation]:
    if not isinstance(value, str) or not _is_time(value):
        yield _wrong_type(value, path, "a time such as `2026-09-01T12:00:00Z`")


def _is_time(text: str) -> bool:
    time = Timestamp()
    try:
        time.FromJsonString(text)
    except (ValueError, OverflowError):
        return False
    return time.ToJsonString() == text


def _wrong_type(value: object, path: FieldPath, expected: str) -> SchemaViolation:
    if value is None:
        return SchemaViolation(
            path, "the value must not be null", f"write {expected}, or leave the field out"
        )
    return SchemaViolation(path, f"the value must be {expected}", f"write {expected}")


def _is_text(value: Any) -> bool:
    """Return whether a value is a string without unpaired surrogates."""
    return isinstance(value, str) and (value.isascii() or not _SURROGATE.search(value))


def _is_integer(bits: int, value: Any, *, text: bool) -> bool:
    if text and isinstance(value, str) and _DECIMAL.fullmatch(value):
        value = int(value)
    return type(value) is int and -(1 << bits - 1) <= value < 1 << bits - 1


_TYPE_CHECKS: Final = {
    3: lambda value: _is_integer(64, value, text=True),
    5: lambda value: _is_integer(32, value, text=False),
    8: lambda value: isinstance(value, bool),
    9: _is_text,
}
"""Predicates keyed by `google.protobuf.FieldDescriptorProto.Type`."""


def check_limits(message: Message, rules: Rules = RULES, path: FieldPath = ()) -> Iterator[SchemaViolation]:
    """Report missing fields and invalid values in a protobuf message and the messages nested in it."""
    for field in cast("Descriptor", message.DESCRIPTOR).fields:
        yield from _check_field_limits(message, field, rules, (*path, field.json_name))
    yield from _check_cross_field(message, path)


def _check_field_limits(
    message: Message, field: FieldDescriptor, rules: Rules, path: FieldPath
) -> Iterator[SchemaViolation]:
    rule = rules.get(f"{message.DESCRIPTOR.name}.{field.json_name}", UNCONSTRAINED)
    value = getattr(message, field.name)
    if field.is_repeated:
        yield from _check_list(value, field, rule, rules, path)
    elif not (message.HasField(field.name) if field.has_presence else value):
        if rule.required:
            yield SchemaViolation(path, f"`{field.json_name}` is required", f"set `{field.json_name}`")
    elif field.message_type:
        yield from _check_nested(value, rules, path)
    else:
        yield from _check_value_limits(value, rule, path)


def _check_nested(value: Message, rules: Rules, path: FieldPath) -> Iterator[SchemaViolation]:
    # The server sets the status and timestamps.
    if value.DESCRIPTOR.name not in ("ActorTemplateStatus", "Timestamp"):
        yield from check_limits(value, rules, path)


def _check_list(
    value: Any, field: FieldDescriptor, rule: FieldRule, rules: Rules, path: FieldPath
) -> Iterator[SchemaViolation]:
    if violations := list(check_count(len(value), rule, path)):
        yield from violations
    elif field.message_type and field.message_type.GetOptions().map_entry:
        yield from _check_labels(value, path)
    else:
        for index, item in enumerate(value):
            at = (*path, index)
            yield from (
                check_limits(item, rules, at) if field.message_type else _check_value_limits(item, rule, at)
            )
        if rule.unique is not None:
            yield from _check_unique(value, rule.unique, path)


def _check_labels(labels: dict[str, str], path: FieldPath) -> Iterator[SchemaViolation]:
    if not all(is_label_key(key) and is_label_value(value) for key, value in labels.items()):
        yield SchemaViolation(path, "invalid label key or value", "use the labels of a WorkerPool")


def _check_value_limits(value: Any, rule: FieldRule, path: FieldPath) -> Iterator[SchemaViolation]:
    if rule.max_length is not None and len(value) > rule.max_length:
        yield SchemaViolation(
            path, f"the value has {len(value)} characters; the limit is {rule.max_length}", "shorten it"
        )
    elif rule.form and not rule.form.matches(value):
        yield SchemaViolation(path, f"the value must be {rule.form.description}", "correct the value")
    elif rule.between and not rule.between[0] <= value <= rule.between[1]:
        minimum, maximum = rule.between
        yield SchemaViolation(path, f"the number must be from {minimum} to {maximum}", "correct the number")


def _check_unique(value: Iterable[Any], name: str, path: FieldPath) -> Iterator[SchemaViolation]:
    """Report duplicates in a list field whose items must be unique, ignoring case in HTTP header names."""
    seen = set()
    for index, item in enumerate(value):
        key = getattr(item, _SNAKE.get(name, name)) if name else item
        key = key.lower() if name == "header" else key
        if key and key in seen:
            at = (*path, index, name) if name else (*path, index)
            yield SchemaViolation(at, "an earlier entry has the same value", "remove one of the two")
        seen.add(key)


def _check_cross_field(message: Message, path: FieldPath) -> Iterator[SchemaViolation]:
    yield from _check_one_of(message, path)
    if check := _CROSS_FIELD_CHECKS.get(message.DESCRIPTOR.name):
        yield from check(message, path)


def _check_one_of(message: Message, path: FieldPath) -> Iterator[SchemaViolation]:
    names = _ONE_OF.get(message.DESCRIPTOR.name, ())
    found = [field.json_name for field, _ in message.ListFields() if field.json_name in names]
    if names and len(found) != 1:
        listed = f"`{'`, `'.join(names[:-1])}` or `{names[-1]}`"
        has = f"found {len(found)}" if found else "found none"
        yield SchemaViolation(path, f"expected exactly one of {listed}, {has}", "set exactly one of them")


def _check_mounts(container: Any, path: FieldPath) -> Iterator[SchemaViolation]:
    paths = {mount.mount_path for mount in container.volume_mounts}
    for index, mount in enumerate(container.volume_mounts):
        parts = mount.mount_path.split("/")
        if any("/".join(parts[:end]) in paths for end in range(2, len(parts))):
            at = (*path, "volumeMounts", index, "mountPath")
            yield SchemaViolation(at, "the path is inside another mount", "mount it elsewhere")


def _check_volumes(template: Any, path: FieldPath) -> Iterator[SchemaViolation]:
    names = {volume.name for volume in template.volumes}
    for index, container in enumerate(template.containers):
        for position, mount in enumerate(container.volume_mounts):
            if mount.name and mount.name not in names:
                at = (*path, "containers", index, "volumeMounts", position, "name")
                yield SchemaViolation(at, "no volume has this name", "add the volume, or correct the name")


def _check_projections(volume: Any, path: FieldPath) -> Iterator[SchemaViolation]:
    at = (*path, "dataSources")
    files = chain.from_iterable(
        [source.trust_bundle.path] if source.HasField("trust_bundle") else _paths(source)
        for source in volume.data_sources
    )
    written = [file for file in files if file]
    if len(set(written)) < len(written):
        yield SchemaViolation(at, "two entries write the same path", "use a different path for each file")
    if sum(source.HasField("actor_metadata") for source in volume.data_sources) > 1:
        yield SchemaViolation(at, "`actorMetadata` appears more than once", "merge the items into one entry")


def _paths(source: Any) -> list[str]:
    return [item.path for item in source.actor_metadata.items]


_CROSS_FIELD_CHECKS: Final[dict[str, Callable[[Any, FieldPath], Iterator[SchemaViolation]]]] = {
    "ActorTemplate": _check_volumes,
    "Container": _check_mounts,
    "SystemInfoVolumeSource": _check_projections,
    "EgressPolicyTemplate": lambda policy, path: _check_rule_overlap(policy.rules, (*path, "rules")),
}


def _check_rule_overlap(rules: Iterable[Any], path: FieldPath) -> Iterator[SchemaViolation]:
    """Report egress rules that share a host and port, which Substrate rejects as ambiguous."""
    taken: set[tuple[str, int]] = set()
    for index, rule in enumerate(rules):
        current: set[tuple[str, int]] = set()
        for field, inner in rule.ListFields():
            for position, host in enumerate(inner.hostnames):
                endpoints = {(host, port) for port in _ports(field.json_name, inner)}
                if not taken.isdisjoint(endpoints):
                    at = (*path, index, field.json_name, "hostnames", position)
                    message = "an earlier rule has this host on the same port"
                    yield SchemaViolation(at, message, "join the two rules, or remove one")
                current |= endpoints
        taken |= current


def _ports(protocol: str, rule: Any) -> Iterable[int]:
    """Return the ports of an egress rule, or `[0]` if the rule applies to all ports."""
    if rule.ports.HasField("all"):
        return [0]
    return rule.ports.numbers or [_PORTS.get(protocol, 0)]
