"""Check the structure of committed ActorTemplates and egress rules. Importing this module loads protobuf.

Substrate's limits are not checked here: the compiler enforces them for rendered files, and Substrate enforces
them for handwritten ones. Errors never quote a value, which could be a credential.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Annotated, Any, Self, TypeVar

from google.protobuf import json_format
from google.protobuf.message import Message
from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator
from pydantic.alias_generators import to_camel

from kagent_render.common.diagnostics.model import FieldPath, format_field
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.compiler.targets import ateapi_v1
from kagent_render.compiler.targets.messages import ateapi_v1_pb2

_Parsed = TypeVar("_Parsed", bound=Message)
_Image = Annotated[str, Field(pattern=r"@sha256:[0-9a-f]{64}$")]


class MalformedError(ValueError):
    """A committed resource does not have the structure that kagent-render writes."""


class _Model(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, extra="forbid", strict=True, defer_build=True)


class _SecretKeyRef(_Model):
    name: str
    key: str
    optional: bool = False


class _ValueFrom(_Model):
    secret_key_ref: _SecretKeyRef


class _Variable(_Model):
    name: Annotated[str, Field(pattern="^[ -<>-~]+$")]
    value: str | None = None
    value_from: _ValueFrom | None = None

    @model_validator(mode="after")
    def _has_one_source(self) -> Self:
        if (self.value is None) == (self.value_from is None):
            raise ValueError("expected either `value` or `valueFrom`")
        return self


class _Container(_Model):
    name: str
    image: _Image
    command: list[str]
    env: list[_Variable]
    readyz: dict[str, Any]
    volume_mounts: list[Any]


class _Spec(_Model):
    """The spec of an `ate.dev/v1alpha1` ActorTemplate. Fields not listed here are left to Kubernetes."""

    pause_image: _Image
    sandbox_class: str
    containers: Annotated[list[_Container], Field(min_length=1, max_length=1)]
    volumes: list[Any]
    worker_selector: dict[str, Any]
    snapshots_config: dict[str, Any]


def check_spec(spec: Mapping[str, Any], target: str) -> None:
    """Check the `spec` of a committed ActorTemplate file.

    Raises:
        MalformedError: A field is unknown, missing or of the wrong type, or an image is not pinned.
    """
    if target == ateapi_v1.TARGET:
        read_template(spec)
        return
    try:
        _Spec.model_validate(spec)
    except ValidationError as error:
        first = error.errors()[0]
        raise _error(("spec", *first["loc"]), first["msg"]) from None


def read_template(value: Mapping[str, Any]) -> ateapi_v1_pb2.ActorTemplate:
    """Parse an `ateapi/v1` ActorTemplate with one pinned container, or raise MalformedError."""
    template = _parse(value, ateapi_v1_pb2.ActorTemplate())
    if len(template.containers) != 1 or not ateapi_v1.PINNED_IMAGE.fullmatch(template.containers[0].image):
        raise _error(("containers",), "expected one container, with an image that is pinned by digest")
    return template


def read_rules(rules: Sequence[Mapping[str, Any]]) -> ateapi_v1_pb2.EgressPolicyTemplate:
    """Parse the egress rules in a lock, or raise MalformedError."""
    return _parse({"rules": list(rules)} if rules else {}, ateapi_v1_pb2.EgressPolicyTemplate())


def _parse(value: Mapping[str, Any], message: _Parsed) -> _Parsed:
    """Parse JSON into a protobuf message, and reject it unless the message serializes to the same JSON.

    Protobuf accepts `credential_uri` for `credentialUri`, but checks on the JSON would miss that field.
    """
    with suppress(json_format.Error, TypeError, ValueError):  # parsing stops at the field reported below
        json_format.ParseDict(value, message)  # type: ignore[arg-type]
    for field in _differences(value, json_format.MessageToDict(message), ()):
        raise _error(field, "the field is unknown, or its value has the wrong form")
    return message


def _differences(value: Any, written: Any, path: FieldPath) -> Iterator[FieldPath]:
    """Yield the path of each field whose original `value` differs from the JSON that protobuf wrote back."""
    if isinstance(value, list) and isinstance(written, list):
        value, written = dict(enumerate(value)), dict(enumerate(written))
    if isinstance(value, dict) and isinstance(written, dict):
        for key, inner in value.items():
            yield from _differences(inner, written[key], (*path, key)) if key in written else [(*path, key)]
    elif written not in (value, str(value)):  # protojson writes 64-bit integers as strings
        yield path


def _error(field: FieldPath, problem: str) -> MalformedError:
    return MalformedError(f"`{sanitize_text(format_field(field))}`: {problem}")
