"""Read and write lock files, and compute their revision digests.

Ordinary agents and PlatformAgents have different lock formats. `read_lock_file` runs the checks common to
both. This module has the format for ordinary agents, and `agentplugin.lock` has the other.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Callable, Mapping
from enum import StrEnum
from typing import Annotated, Any, Final, Generic, NamedTuple, Protocol, Self, TypeVar

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from pydantic.alias_generators import to_camel

from kagent_render.common.diagnostics.model import (
    Diagnostic,
    FieldPath,
    ObjectRef,
    PairRef,
    SourcePosition,
    format_field,
)
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.wording import find_first_differing_line
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.json import CanonicalFormError, canonical_json, json_digest
from kagent_render.common.formats.yaml_reader import YAMLDocument, YAMLInvalidError, read_yaml
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.common.values import value_class
from kagent_render.compiler.lock.model import (
    Lock,
    LockedAgent,
    LockedArtifact,
    LockedBinding,
    LockedBoundary,
    LockedCapabilities,
    LockedCredential,
    LockedEgress,
    LockedHarness,
    LockedInput,
    LockedMember,
    LockedPin,
    LockedPrompt,
    LockedTemplate,
    LockSchema,
    SortedMap,
    sorted_by,
)
from kagent_render.compiler.targets.base import delivery_annotations
from kagent_render.manifests.config import CONTROLLER_TARGET, LOCK_ONLY_TARGETS
from kagent_render.manifests.objects import get_field
from kagent_render.manifests.paths import (
    ACTOR_TEMPLATES,
    CONFIG_API_VERSION,
    NAME_PATTERN,
    manifest_path,
    object_name,
    skill_path,
)

KIND: Final = "PreparedRevision"
_REVISION_FIELDS: Final = (
    *("target", "harness", "templates", "bindings", "prompts", "inputs", "artifacts", "credentials"),
    *("egress", "boundaries"),
)
_INFORMATIONAL_FIELDS: Final = frozenset({"labels", "description"})

# Multi-line strings are always indented, so a prompt cannot be mistaken for a conflict marker.
_CONFLICT_MARKER: Final = re.compile(rb"\n(?:<{7}|\|{7}|={7}|>{7})")
_RENDER_AGAIN: Final = "run `kagent-render render` to regenerate the lock"
_VALIDATION_MESSAGES: Final = {
    "missing": "is missing",
    "string_type": "must be a string",
    "bool_type": "must be true or false",
    "int_type": "must be an integer",
    "greater_than": "must be a positive integer",
    "tuple_type": "must be a list",
    **dict.fromkeys(("dict_type", "dataclass_type", "model_type"), "must be a mapping"),
}


class LockSchemaError(RenderError):
    """The field at `path` does not match the lock schema."""

    def __init__(self, path: FieldPath, problem: str) -> None:
        super().__init__(f"`{format_field(path)}` {problem}" if path else f"the lock {problem}")
        self.path = path


class LockSection(BaseModel):
    """Base class that converts part of a lock document to and from dataclasses.

    Unknown fields are ignored, so that a lock can still be read if a newer release has added fields.
    """

    model_config = ConfigDict(alias_generator=to_camel, defer_build=True)

    @classmethod
    def decode(cls, value: Any, path: FieldPath) -> Self:
        """Parse `value`, the part of a lock at field `path`. Raise LockSchemaError if it is invalid."""
        try:
            return cls.model_validate(value)
        except ValidationError as error:
            first = error.errors()[0]
            problem = _VALIDATION_MESSAGES.get(first["type"], "is invalid")
            raise LockSchemaError((*path, *first["loc"]), problem) from None

    @classmethod
    def encode(cls, lock: object, **overrides: Any) -> dict[str, Any]:
        """Serialize this lock section as a dict. Values in `overrides` replace the attributes of `lock`."""
        values = {name: getattr(lock, name) for name in cls.model_fields} | overrides
        return cls.model_construct(**values).model_dump(mode="json", by_alias=True, exclude_defaults=True)


class _Metadata(LockSection):
    namespace: str
    name: str


class _Schema(LockSection):
    version: int = Field(strict=True, gt=0)
    revision: int = Field(strict=True, gt=0)


class _CommonSpec(LockSection):
    format: _Schema = Field(alias="schema")
    revision: str


class LockHeader(LockSection):
    """The fields that the locks of agents and of PlatformAgents have in common."""

    metadata: _Metadata
    spec: _CommonSpec

    @property
    def lock_schema(self) -> LockSchema:
        """The version of the lock file format."""
        return LockSchema(self.spec.format.version, self.spec.format.revision)


class _TypeMeta(LockSection):
    api_version: str
    kind: str


class VersionedLock(Protocol):
    """The lock of an agent or PlatformAgent, once its revision digest has been computed."""

    @property
    def schema(self) -> LockSchema:
        """The version of the lock file format."""
        ...

    @property
    def revision(self) -> str:
        """The digest of the lock's contents."""
        ...


AnyLock = TypeVar("AnyLock", bound=VersionedLock)


@value_class
class LockCodec(Generic[AnyLock]):
    """The functions that read and write one kind of lock.

    Attributes:
        kind: The document's `kind`.
        schema: The newest schema that this release supports.
        decode: Builds the lock from its header and raw `spec`, or raises LockSchemaError.
        digest: Computes the revision of a raw document.
        dump: Returns the lock's canonical text.
    """

    kind: str
    schema: LockSchema
    decode: Callable[[LockHeader, Mapping[str, Any]], AnyLock]
    digest: Callable[[Mapping[str, Any]], str]
    dump: Callable[[AnyLock], str]


class LockProblemKind(StrEnum):
    """The reason that a lock file was rejected."""

    CONFLICT = "conflict"
    LINE_ENDINGS = "line endings"
    NOT_YAML = "not YAML"
    MALFORMED = "malformed"
    NEWER_SCHEMA = "newer schema"
    EDITED = "edited"
    NOT_CANONICAL = "not canonical"


@value_class
class LockProblem(Generic[AnyLock]):
    """Why a lock file was rejected. `lock` is the parsed but unverified content, if parsing succeeded."""

    kind: LockProblemKind
    diagnostic: Diagnostic
    lock: AnyLock | None = None


def build_document(
    kind: str, namespace: str, name: str, lock: VersionedLock, spec: Mapping[str, Any]
) -> dict[str, Any]:
    """Build a complete lock document by adding header fields, such as `kind`, to a serialized spec."""
    schema = {"version": lock.schema.version, "revision": lock.schema.revision}
    return {
        "apiVersion": CONFIG_API_VERSION,
        "kind": kind,
        "metadata": {"namespace": namespace, "name": name},
        "spec": {**spec, "schema": schema, "revision": lock.revision},
    }


def check_object_name(name: str, path: FieldPath) -> None:
    """Raise LockSchemaError unless `name` is a Kubernetes object name.

    Names from a lock become file paths, so this check prevents path traversal.
    """
    if not NAME_PATTERN.fullmatch(name):
        raise LockSchemaError(path, "must be a valid object name")


def read_lock_file(text: bytes, path: str, codec: LockCodec[AnyLock]) -> AnyLock | LockProblem[AnyLock]:
    """Parse and verify a lock, returning either the lock or its first problem.

    In a valid lock, the content matches the recorded revision digest and is formatted as `render` writes
    it. `path` is only used in diagnostics.
    """
    if problem := _check_text(text, path):
        return problem
    try:
        documents = read_yaml(text)
    except YAMLInvalidError as error:
        message = f"the lock is not valid YAML: {error.message}"
        return _make_problem(LockProblemKind.NOT_YAML, path, message, line=error.line)
    if len(documents) != 1:
        message = f"the lock must contain one YAML document, but has {len(documents)}"
        return _make_problem(LockProblemKind.MALFORMED, path, message)
    try:
        return _read_document(documents[0], text, path, codec)
    except LockSchemaError as error:
        line, _ = documents[0].locator.locate(error.path)
        return _make_problem(LockProblemKind.MALFORMED, path, str(error), line=line, field=error.path)


def _check_text(text: bytes, path: str) -> LockProblem[Any] | None:
    if marker := _CONFLICT_MARKER.search(b"\n" + text):  # much faster than a pattern with `^`
        return _make_problem(
            LockProblemKind.CONFLICT,
            path,
            "the lock contains merge conflict markers",
            _RENDER_AGAIN,
            line=_line_at(text, marker.start()),
        )
    if b"\r" in text:
        return _make_problem(
            LockProblemKind.LINE_ENDINGS,
            path,
            "the lock contains carriage returns, but must use LF line endings",
            f"commit the output directory's `.gitattributes`, then {_RENDER_AGAIN}",
            line=_line_at(text, text.index(b"\r")),
        )
    return None


def _read_document(
    document: YAMLDocument, text: bytes, path: str, codec: LockCodec[AnyLock]
) -> AnyLock | LockProblem[AnyLock]:
    value = document.value
    # Check the version first, because a newer lock may have a completely different structure.
    field = ("spec", "schema", "version")
    version = get_field(value, *field)
    # Each kind of lock counts its own versions.
    kind = get_field(value, "kind")
    is_other_kind = get_field(value, "apiVersion") == CONFIG_API_VERSION and kind not in (codec.kind, None)
    if isinstance(version, int) and version > codec.schema.version and not is_other_kind:
        return _make_problem(
            LockProblemKind.NEWER_SCHEMA,
            path,
            f"the lock has schema version {version}, which needs a newer kagent-render; this release"
            f" supports version {codec.schema.version}",
            "update kagent-render",
            line=document.locator.locate(field)[0],
            field=field,
        )
    type_meta = _TypeMeta.decode(value, ())
    if type_meta.api_version != CONFIG_API_VERSION:
        raise LockSchemaError(("apiVersion",), f"must be `{CONFIG_API_VERSION}`")
    if type_meta.kind != codec.kind:
        raise LockSchemaError(("kind",), f"must be `{codec.kind}`")
    lock = codec.decode(LockHeader.decode(value, ()), value["spec"])
    problem = _check_content(lock, value, text, path, codec)
    return lock if problem is None else dataclasses.replace(problem, lock=lock)


def _check_content(
    lock: AnyLock, value: Any, text: bytes, path: str, codec: LockCodec[AnyLock]
) -> LockProblem[Any] | None:
    ref = ObjectRef(CONFIG_API_VERSION, codec.kind, value["metadata"]["namespace"], value["metadata"]["name"])
    try:
        revision = codec.digest(value)
        # Another schema has other fields or another order, so use the raw document in that case.
        canonical = codec.dump(lock) if lock.schema == codec.schema else dump_yaml(value)
    except CanonicalFormError as error:
        raise LockSchemaError(("spec", *error.path), error.problem) from None
    if revision != lock.revision:
        return _make_problem(
            LockProblemKind.EDITED,
            path,
            "the lock was edited: its contents do not match the digest in `spec.revision`",
            f"edit the source manifests instead, then {_RENDER_AGAIN}",
            line=_line_at(text, text.find(b"\n  revision:") + 1),
            field=("spec", "revision"),
            ref=ref,
        )
    # Older versions were formatted differently. `check` reports them as stale in any case.
    if lock.schema.version >= codec.schema.version and text != canonical.encode():
        line = find_first_differing_line(canonical.encode(), text)
        message = f"line {line} of the lock is not formatted as kagent-render writes it"
        hint = f"exclude the output directory from your formatter, then {_RENDER_AGAIN}"
        return _make_problem(LockProblemKind.NOT_CANONICAL, path, message, hint, line=line, ref=ref)
    return None


def _line_at(text: bytes, offset: int) -> int:
    return text.count(b"\n", 0, offset) + 1


def _make_problem(
    kind: LockProblemKind,
    path: str,
    message: str,
    hint: str = _RENDER_AGAIN,
    *,
    line: int = 1,
    field: FieldPath = (),
    ref: ObjectRef | None = None,
) -> LockProblem[Any]:
    reason = Reason.LOCK_CONFLICT if kind is LockProblemKind.CONFLICT else Reason.LOCK_INVALID
    source = SourcePosition(path, line, 1)
    diagnostic = Diagnostic(
        reason, message, hint=hint, object=ref, field=format_field(field) or None, source=source
    )
    return LockProblem(kind, diagnostic)


# Pair locks


class _PairSpec(LockSection):
    """The `spec` of an agent's lock, in file order: what a reviewer reads, and then the bookkeeping."""

    agents: Annotated[tuple[LockedMember, ...], sorted_by("path")] = ()
    bindings: Annotated[tuple[LockedBinding, ...], sorted_by("path")]
    artifacts: tuple[LockedArtifact, ...]
    credentials: Annotated[tuple[LockedCredential, ...], sorted_by("boundary", "name", "key", "env")]
    egress: Annotated[tuple[LockedEgress, ...], sorted_by("boundary")]
    prompts: Annotated[tuple[LockedPrompt, ...], sorted_by("path")]
    pins: tuple[LockedPin, ...] = ()
    target: str
    settings: SortedMap = {}
    harness: LockedHarness
    agent: LockedAgent | None = None
    templates: Annotated[tuple[LockedTemplate, ...], sorted_by("path")]
    inputs: Annotated[tuple[LockedInput, ...], sorted_by("kind", "name", "key", "apiVersion")]
    capabilities: LockedCapabilities
    boundaries: Annotated[tuple[LockedBoundary, ...], sorted_by("path")]


def read_lock(text: bytes, path: str) -> Lock | LockProblem[Lock]:
    """Parse and verify an agent's lock, returning either the lock or its first problem."""
    return read_lock_file(text, path, _PAIR_CODEC)


def dump_lock(lock: Lock) -> str:
    """Serialize an agent's lock as canonical YAML."""
    return dump_yaml(to_document(lock))


def to_document(lock: Lock) -> dict[str, Any]:
    """Convert an agent's lock to plain data with sorted lists."""
    spec = _PairSpec.encode(lock)
    spec["artifacts"].sort(key=lambda artifact: canonical_json(artifact["source"]))
    if lock.schema.version == 1:  # Its revision covers this default, and a cluster may still serve it.
        for entry in (*spec["inputs"], *spec.get("pins", ())):
            entry.setdefault("usedBy", [""])
    pair = lock.pair
    document = build_document(KIND, pair.namespace, object_name(pair), lock, spec)
    if lock.target not in LOCK_ONLY_TARGETS and (annotations := delivery_annotations(spec)):
        document["metadata"]["annotations"] = annotations
    return document


def from_document(value: Any) -> Lock:
    """Parse an agent's lock from plain data, without verifying its digest. Raises LockSchemaError."""
    return _decode_pair(LockHeader.decode(value, ()), value["spec"])


class SealedLock(NamedTuple):
    """A lock with its revision digest, and the document to write."""

    lock: Lock
    document: dict[str, Any]


def seal_with_document(lock: Lock) -> SealedLock:
    """Compute a lock's revision digest, and return the updated lock as both an object and a dict."""
    document = to_document(lock)
    spec = document["spec"]
    spec["revision"] = document_revision(spec)
    return SealedLock(dataclasses.replace(lock, revision=spec["revision"]), document)


def document_revision(spec: Mapping[str, Any]) -> str:
    """Compute the revision digest from the raw `spec` of an agent's lock.

    The digest covers only the fields that affect how the agent runs. See docs/reference/lock.md.
    """
    content = {name: spec[name] for name in _REVISION_FIELDS}
    content["templates"] = [_drop_informational(template) for template in spec["templates"]]
    if spec.get("agent"):
        content["agent"] = _drop_informational(spec["agent"])
    content |= {name: spec[name] for name in ("agents", "pins", "settings") if spec.get(name)}
    content["boundaries"] = [
        {"path": boundary["path"], "specDigest": boundary.get("specDigest")}
        for boundary in spec["boundaries"]
    ]
    return json_digest(content)


def _drop_informational(entry: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in entry.items() if name not in _INFORMATIONAL_FIELDS}


def _decode_pair(header: LockHeader, raw_spec: Mapping[str, Any]) -> Lock:
    spec = _PairSpec.decode(raw_spec, ("spec",))
    root = next((template.name for template in spec.templates if not template.path), None)
    if root is None:
        raise LockSchemaError(("spec", "templates"), "has no entry for the agent's own AgentTemplate")
    if spec.agent is not None:
        root = spec.agent.name
    _check_file_names(spec, header.lock_schema)
    if header.metadata.name != f"{root}-{spec.harness.name}":
        raise LockSchemaError(("metadata", "name"), "must be the agent's name, `-` and the Harness's name")
    pair = PairRef(header.metadata.namespace, spec.harness.name, root)
    return Lock(pair=pair, schema=header.lock_schema, revision=header.spec.revision, **dict(spec))


def _check_file_names(spec: _PairSpec, schema: LockSchema) -> None:
    for index, boundary in enumerate(spec.boundaries):
        path = ("spec", "boundaries", index)
        if spec.target == CONTROLLER_TARGET and not boundary.actor_template:
            continue
        check_object_name(boundary.actor_template, (*path, "actorTemplate"))
        expected = manifest_path(boundary.path)
        if schema.version < 3:
            expected = f"{ACTOR_TEMPLATES}/{boundary.actor_template}.yaml"
        if boundary.manifest != expected:
            raise LockSchemaError((*path, "manifest"), f"must be `{expected}`")
    for index, artifact in enumerate(spec.artifacts):
        if not artifact.has_copies:
            continue
        for position, skill in enumerate(artifact.skills):
            if skill.file != (expected := skill_path(skill.path, skill.name)):
                field = ("spec", "artifacts", index, "skills", position, "file")
                raise LockSchemaError(field, f"must be `{expected}`")


_PAIR_CODEC: Final = LockCodec(
    KIND, LockSchema(), _decode_pair, lambda document: document_revision(document["spec"]), dump_lock
)
