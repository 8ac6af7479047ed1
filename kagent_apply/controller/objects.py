"""Parse the API server's responses without parsing what a tenant can fill with anything.

The `spec` of our kinds has no schema. The API server accepts 20 KB of nested lists that Python cannot parse,
and 1 MB of empty lists that take 30 MB once parsed. One response has the objects of all teams, so we parse
only its outer levels. Each `spec` stays as bytes, and is parsed only while a revision is verified.
"""

from __future__ import annotations

import hashlib
import json
import re
from dataclasses import dataclass
from typing import Any, Final
from weakref import WeakValueDictionary

from kagent_apply.common.causes import report_cause
from kagent_render.common.errors import InvalidRevisionError

Object = dict[str, Any]
"""A Kubernetes object with the metadata that we use, and with a `Spec` as its `spec`."""

ObjectKey = tuple[str, str]
"""An object's namespace and name."""

_MAX_DEPTH: Final = 200
_MAX_STRUCTURE_BYTES: Final = 300_000
"""The most that a `spec` may have outside its strings. This bounds the number of values in it."""

_STATUS_DEPTH: Final = 8
_USED_METADATA: Final = ("namespace", "name", "uid", "generation", "resourceVersion", "deletionTimestamp")

_STRING: Final = re.compile(rb'"[^"\\]*+(?>\\.[^"\\]*+)*+"')
_UP_TO_BRACKET: Final = re.compile(rb'(?>[^"\[\]{}]++|%b)*+([\[\]{}])' % _STRING.pattern)
"""Matches JSON up to the next bracket that is not in a string, such as all of `"a]": 1, "b": [`."""


@dataclass(frozen=True, slots=True, weakref_slot=True)
class Spec:
    """An object's `spec` as JSON, or the `problem` for which it was not kept."""

    data: bytes
    problem: str = ""


_SPECS: Final[WeakValueDictionary[bytes, Spec]] = WeakValueDictionary()
"""Every agent has its own copy of a skill, so equal specs share their memory."""


def object_key(value: Object) -> ObjectKey:
    """Return an object's namespace and name."""
    return value["metadata"]["namespace"], value["metadata"]["name"]


def spec_version(value: Object) -> tuple[str, int]:
    """Return an object's UID and generation. They change with its `spec` or its deletion, not its status."""
    return value["metadata"]["uid"], value["metadata"]["generation"]


def parse_spec(value: Object) -> Any:
    """Return an object's `spec` as plain data. Raises InvalidRevisionError if it is too large or deep."""
    spec: Spec = value["spec"]
    if spec.problem:
        raise InvalidRevisionError(f"the {value['kind']} `{value['metadata']['name']}` {spec.problem}")
    return json.loads(spec.data)


def parse_outer_levels(data: bytes, levels: int) -> Any:
    """Parse JSON, but leave each list or mapping that is inside `levels` others as bytes.

    With one level, `{"a": 1, "b": [2]}` gives `{"a": 1, "b": b"[2]"}`. Raises ValueError for invalid JSON.
    """
    outer, inner = [], []
    depth = position = cut = 0
    while bracket := _UP_TO_BRACKET.match(data, position):
        position = bracket.end()
        if bracket[1] in b"[{":
            if depth == levels:
                outer.append(data[cut : position - 1])
                cut = position - 1
            depth += 1
        else:
            depth -= 1
            if depth == levels:
                inner.append(data[cut:position])
                cut = position
    if depth:
        raise ValueError("the JSON is incomplete")
    # JSON has no NaN, so it can mark the places where the parser must put the inner parts back.
    parts = iter(inner)
    return json.loads(b"NaN".join([*outer, data[cut:]]), parse_constant=lambda _: next(parts, None))


def build_object(fields: dict[str, Any]) -> Object:
    """Build an object from its top-level fields, as `parse_outer_levels` leaves them."""
    # Annotations and the deeper levels of `managedFields` can each be as large as the spec.
    metadata = parse_outer_levels(fields["metadata"], 3)
    used = {name: metadata[name] for name in _USED_METADATA if name in metadata}
    managers = metadata.get("managedFields", ())
    spec = _share_spec(fields.get("spec", b"{}"))
    value = {
        "apiVersion": fields["apiVersion"],
        "kind": fields["kind"],
        "metadata": used,
        "spec": spec,
        "status": parse_outer_levels(fields.get("status") or b"{}", _STATUS_DEPTH),
        "statusManagers": [
            entry.get("manager") for entry in managers if entry.get("subresource") == "status"
        ],
    }
    if spec.problem:
        report_unreadable(value, f"it {spec.problem}; delete it, or apply the rendered output again")
    return value


def report_unreadable(value: Object, problem: str) -> None:
    """Log that an object cannot be read, unless that was logged in the last hour."""
    namespace, name = object_key(value)
    report_cause(
        "cannot read an applied object", problem, kind=value["kind"], namespace=namespace, object=name
    )


def _share_spec(data: bytes) -> Spec:
    # Compare the content. If a claimed digest counted, knowing it would get another team's skill.
    digest = hashlib.sha256(data).digest()
    spec = _SPECS.get(digest)
    if spec is None:
        problem = _find_problem(data)
        spec = _SPECS[digest] = Spec(b"" if problem else data, problem)
    return spec


def _find_problem(data: bytes) -> str:
    structure = _STRING.sub(b"", data)
    if len(structure) > _MAX_STRUCTURE_BYTES:
        return "has too many values"
    depth = 0
    for character in structure:
        if character in b"[{":
            depth += 1
        elif character in b"]}":
            depth -= 1
        if depth > _MAX_DEPTH:
            return f"is nested more than {_MAX_DEPTH} levels deep"
    return ""
