"""The lock as its document: keys in the design's order, lists sorted, and the revision's digest.

Reads a lock's document field by field and says which one has another shape.

Reads a lock file of any kind and tells apart what can be wrong with one.

Decodes a lock's document into its values; fields that a newer schema revision added are passed over.

Reads the lock of a pair.
"""

from __future__ import annotations

import dataclasses
import re
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Final, Generic, Protocol, TypeVar

from kagent_render.diagnostics.model import Diagnostic, ObjectRef, PairRef, SourcePosition, format_field
from kagent_render.diagnostics.reasons import Reason
from kagent_render.diagnostics.wording import find_first_differing_line
from kagent_render.formats.json import CanonicalFormError, canonical_json, json_digest
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.lock.model import (
    Lock,
    LockedAdapter,
    LockedArtifact,
    LockedBinding,
    LockedBoundary,
    LockedCapabilities,
    LockedCredential,
    LockedEgress,
    LockedHarness,
    LockedHeader,
    LockedInput,
    LockedPluginManifest,
    LockedPrompt,
    LockedSkill,
    LockedTemplate,
    LockSchema,
)
from kagent_render.lock.retention import RetainedRevision

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kagent_render.diagnostics.model import FieldPath
    from kagent_render.formats.yaml_reader import YAMLDocument


API_VERSION: Final = "render.kagent.dev/v1alpha1"
KIND: Final = "PreparedRevision"
_REVISION_FIELDS: Final = (
    *("target", "harness", "templates", "bindings", "prompts", "inputs", "artifacts", "credentials"),
    *("egress", "boundaries"),
)
_INFORMATIONAL_FIELDS: Final = frozenset({"labels", "description"})

Record = TypeVar("Record")

# Names become file names, so that a lock from elsewhere must not lead out of its folder.
_OBJECT_NAME: Final = re.compile(r"[a-z0-9](?:[-a-z0-9.]{0,251}[a-z0-9])?")
_WORDS: Final = {str: "text", int: "an integer", bool: "true or false", dict: "a mapping", list: "a list"}

_RENDER_AGAIN: Final = "run `kagent-render render` to write it again"
# Canonical text has none of these at the start of a line: all text of several lines is indented.
_CONFLICT_MARKER: Final = re.compile(rb"^(?:<{7}|\|{7}|={7}|>{7})", re.MULTILINE)


def seal_lock(lock: Lock) -> Lock:
    """The same lock with the revision that its content has."""
    return dataclasses.replace(lock, revision=compute_revision(lock))


def seal_with_document(lock: Lock) -> tuple[Lock, dict[str, Any]]:
    """The sealed lock and its document, which is made once where both are needed."""
    document = to_document(lock)
    spec = document["spec"]
    spec["revision"] = document_revision(spec)
    return dataclasses.replace(lock, revision=spec["revision"]), document


def set_retained(document: dict[str, Any], retained: Iterable[RetainedRevision]) -> None:
    """Put what a lock retains into its document: the one field that no seal covers and history decides."""
    document["spec"]["retained"] = _retained(retained)


def compute_revision(lock: Lock) -> str:
    """`sha256:` over the RFC 8785 form of what decides how the pair runs."""
    return document_revision(_spec(lock))


def document_revision(spec: Mapping[str, Any]) -> str:
    """The revision of a lock document's spec, fields of newer schema revisions included.

    Templates count without labels and description, boundaries by path and spec digest; schema, capabilities
    and what is retained do not count.
    """
    content = {name: spec[name] for name in _REVISION_FIELDS}
    content["templates"] = [
        {name: value for name, value in template.items() if name not in _INFORMATIONAL_FIELDS}
        for template in spec["templates"]
    ]
    content["boundaries"] = [
        {"path": boundary["path"], "specDigest": boundary["specDigest"]} for boundary in spec["boundaries"]
    ]
    return json_digest(content)


def dump_lock(lock: Lock) -> str:
    """The lock file's text; two locks with the same content have the same text."""
    return dump_yaml(to_document(lock))


def to_document(lock: Lock) -> dict[str, Any]:
    """The lock as plain data."""
    return {
        "apiVersion": API_VERSION,
        "kind": KIND,
        "metadata": {
            "namespace": lock.pair.namespace,
            "name": f"{lock.pair.template}-{lock.pair.harness}",
        },
        "spec": _spec(lock),
    }


def _spec(lock: Lock) -> dict[str, Any]:
    return {
        "schema": {"version": lock.schema.version, "revision": lock.schema.revision},
        "revision": lock.revision,
        "target": lock.target,
        "harness": _harness(lock.harness),
        "templates": _sorted(lock.templates, _template, "path"),
        "bindings": _sorted(lock.bindings, _binding, "path"),
        "prompts": _sorted(lock.prompts, _prompt, "path"),
        "inputs": _sorted(lock.inputs, _input, "kind", "name", "key", "apiVersion"),
        "artifacts": sorted(map(_artifact, lock.artifacts), key=lambda item: canonical_json(item["source"])),
        "credentials": _sorted(lock.credentials, _credential, "boundary", "name", "key", "env"),
        "egress": _sorted(lock.egress, _egress, "boundary"),
        "capabilities": _capabilities(lock.capabilities),
        "boundaries": _sorted(lock.boundaries, _boundary, "path"),
        "retained": _retained(lock.retained),
    }


def _retained(retained: Iterable[RetainedRevision]) -> list[dict[str, Any]]:
    return [
        {"revision": earlier.revision, "actorTemplates": sorted(earlier.actor_templates)}
        for earlier in retained
    ]


def _sorted(items: Iterable[Any], write: Callable[[Any], dict[str, Any]], *by: str) -> list[dict[str, Any]]:
    return sorted(map(write, items), key=lambda item: tuple(item.get(name, "") for name in by))


def _harness(harness: LockedHarness) -> dict[str, Any]:
    return {
        "apiVersion": harness.api_version,
        "name": harness.name,
        "variant": str(harness.variant),
        "image": harness.image,
        "specDigest": harness.spec_digest,
        "fields": dict(sorted(harness.fields.items())),
    }


def _template(template: LockedTemplate) -> dict[str, Any]:
    document: dict[str, Any] = {
        "path": template.path,
        "name": template.name,
        "apiVersion": template.api_version,
        "specDigest": template.spec_digest,
        "fields": dict(sorted(template.fields.items())),
    }
    if template.labels:
        document["labels"] = dict(sorted(template.labels.items()))
    if template.description:
        document["description"] = template.description
    return document


def _binding(binding: LockedBinding) -> dict[str, Any]:
    return {
        "path": binding.path,
        "isolation": str(binding.isolation),
        "boundary": binding.boundary,
        "description": binding.description,
    }


def _prompt(prompt: LockedPrompt) -> dict[str, Any]:
    return {
        "path": prompt.path,
        "template": prompt.template,
        "digest": prompt.digest,
        "text": prompt.text,
    }


def _input(used: LockedInput) -> dict[str, Any]:
    key = {} if used.key is None else {"key": used.key}
    return {
        "apiVersion": used.api_version,
        "kind": used.kind,
        "name": used.name,
        **key,
        "digest": used.digest,
        "usedBy": sorted(used.used_by),
    }


def _artifact(artifact: LockedArtifact) -> dict[str, Any]:
    document: dict[str, Any] = {"source": dict(artifact.source), "treeDigest": artifact.tree_digest}
    if artifact.manifest is not None:
        version = artifact.manifest.version
        document["manifest"] = {"name": artifact.manifest.name}
        if version is not None:
            document["manifest"]["version"] = version
    document["skills"] = _sorted(artifact.skills, _skill, "path", "name")
    return document


def _skill(skill: LockedSkill) -> dict[str, Any]:
    return {"name": skill.name, "path": skill.path, "digest": skill.digest}


def _credential(credential: LockedCredential) -> dict[str, Any]:
    optional = {"optional": True} if credential.optional else {}
    bindings = {"bindings": _sorted(credential.bindings, _header, "hostname", "header")}
    return {
        "boundary": credential.boundary,
        "env": credential.env,
        "name": credential.name,
        "key": credential.key,
        **optional,
        **(bindings if credential.bindings else {}),
    }


def _header(header: LockedHeader) -> dict[str, Any]:
    prefix = {"prefix": header.prefix} if header.prefix else {}
    return {"hostname": header.hostname, "header": header.header, **prefix}


def _egress(egress: LockedEgress) -> dict[str, Any]:
    rules = {} if egress.rules is None else {"rules": [dict(rule) for rule in egress.rules]}
    return {"boundary": egress.boundary, "origins": sorted(egress.origins), **rules}


def _capabilities(capabilities: LockedCapabilities) -> dict[str, Any]:
    return {
        "record": capabilities.record,
        "version": capabilities.version,
        "digest": capabilities.digest,
    }


def _boundary(boundary: LockedBoundary) -> dict[str, Any]:
    return {
        "path": boundary.path,
        "adapter": {"name": boundary.adapter.name, "format": boundary.adapter.format},
        "requirements": sorted(boundary.requirements),
        "actorTemplate": boundary.actor_template,
        "specDigest": boundary.spec_digest,
        "manifest": boundary.manifest,
    }


class LockSchemaError(ValueError):
    """A document that is no lock; `path` leads to the field at fault."""

    def __init__(self, path: FieldPath, problem: str) -> None:
        super().__init__(problem)
        self.path = path
        self.problem = problem


class Node:
    """A mapping of the document with its place, read field by field; raises ShapeError."""

    def __init__(self, value: Any, path: FieldPath = ()) -> None:
        if not isinstance(value, dict):
            raise LockSchemaError(path, "is not a mapping")
        self.value = value
        self.path = path

    def text(self, name: str) -> str:
        """A required text."""
        found: str = self._typed(name, str)
        return found

    def optional_text(self, name: str) -> str | None:
        """A text, or None where the field is absent."""
        return self.text(name) if name in self.value else None

    def object_name(self, name: str) -> str:
        """A required text that is the name of an object."""
        return _checked_name(self.text(name), (*self.path, name))

    def integer(self, name: str) -> int:
        """A required integer from 1."""
        found: int = self._typed(name, int)
        if found < 1 or isinstance(found, bool):
            raise LockSchemaError((*self.path, name), "is not a positive integer")
        return found

    def flag(self, name: str, default: bool | None = None) -> bool:
        """True or false; required where there is no default."""
        if default is not None and name not in self.value:
            return default
        found: bool = self._typed(name, bool)
        return found

    def node(self, name: str) -> Node:
        """A required mapping."""
        return Node(self._typed(name, dict), (*self.path, name))

    def text_map(self, name: str) -> dict[str, str]:
        """A mapping of texts; empty where it is absent."""
        entries: dict[str, str] = self._typed(name, dict) if name in self.value else {}
        for key, value in entries.items():
            if not isinstance(value, str):
                raise LockSchemaError((*self.path, name, key), "is not text")
        return entries

    def texts(self, name: str) -> tuple[str, ...]:
        """A required list of texts."""
        items: list[Any] = self._typed(name, list)
        for index, item in enumerate(items):
            if not isinstance(item, str):
                raise LockSchemaError((*self.path, name, index), "is not text")
        return tuple(items)

    def object_names(self, name: str) -> tuple[str, ...]:
        """A required list of names of objects."""
        found = self.texts(name)
        return tuple(_checked_name(item, (*self.path, name, index)) for index, item in enumerate(found))

    def records(self, name: str, decode: Callable[[Node], Record]) -> tuple[Record, ...]:
        """A required list of mappings, each decoded."""
        items: list[Any] = self._typed(name, list)
        return tuple(decode(Node(item, (*self.path, name, index))) for index, item in enumerate(items))

    def _typed(self, name: str, kind: type) -> Any:
        if name not in self.value:
            raise LockSchemaError((*self.path, name), "is missing")
        if not isinstance(self.value[name], kind):
            raise LockSchemaError((*self.path, name), f"is not {_WORDS[kind]}")
        return self.value[name]


def _checked_name(text: str, path: FieldPath) -> str:
    if not _OBJECT_NAME.fullmatch(text):
        raise LockSchemaError(path, "is not the name of an object")
    return text


class SealedLock(Protocol):
    """What a lock of every kind has; `revision` is the digest of its content."""

    @property
    def schema(self) -> LockSchema:
        """The schema that it follows."""
        ...

    @property
    def revision(self) -> str:
        """`sha256:` and the hex digest."""
        ...


AnyLock = TypeVar("AnyLock", bound=SealedLock)


@dataclass(frozen=True, slots=True)
class LockCodec(Generic[AnyLock]):
    """How one kind of lock is read: `name` is its `kind`, `schema` the newest that is known.

    `decode` makes the lock of a document and raises ShapeError, `digest` gives the revision that a document
    has, `dump` the lock's canonical text.
    """

    name: str
    schema: LockSchema
    decode: Callable[[Node], AnyLock]
    digest: Callable[[Mapping[str, Any]], str]
    dump: Callable[[AnyLock], str]


class LockProblemKind(StrEnum):
    """What is wrong with a lock file."""

    CONFLICT = "conflict"
    LINE_ENDINGS = "line ends"
    NOT_YAML = "not YAML"
    MALFORMED = "shape"
    NEWER_SCHEMA = "newer"
    EDITED = "edited"
    NOT_CANONICAL = "not canonical"


@dataclass(frozen=True, slots=True)
class LockProblem(Generic[AnyLock]):
    """A lock file that cannot be relied on; `lock` is what it says where it says anything."""

    kind: LockProblemKind
    diagnostic: Diagnostic
    lock: AnyLock | None = None


def read_lock_file(text: bytes, path: str, codec: LockCodec[AnyLock]) -> AnyLock | LockProblem[AnyLock]:
    """The lock in the file `path` with the content `text`, or the first problem with it.

    A lock of a newer schema revision is read without the fields that this version does not know.
    """
    problem: LockProblem[AnyLock] | None = _check_text(text, path)
    return problem or _read_document(text, path, codec)


def _check_text(text: bytes, path: str) -> LockProblem[Any] | None:
    if marker := _CONFLICT_MARKER.search(text):
        return _make_problem(
            LockProblemKind.CONFLICT,
            path,
            "the lock holds the conflict markers of a merge",
            "take either side, then " + _RENDER_AGAIN,
            line=_line_at(text, marker.start()),
        )
    if b"\r" in text:
        return _make_problem(
            LockProblemKind.LINE_ENDINGS,
            path,
            "the lock has carriage returns in its line ends",
            "keep the `.gitattributes` of the output folder, then " + _RENDER_AGAIN,
            line=_line_at(text, text.index(b"\r")),
        )
    return None


def _read_document(text: bytes, path: str, codec: LockCodec[AnyLock]) -> AnyLock | LockProblem[AnyLock]:
    try:
        documents = read_yaml(text)
    except YAMLInvalidError as error:
        message = f"the lock is not YAML: {error.message}"
        return _make_problem(LockProblemKind.NOT_YAML, path, message, _RENDER_AGAIN, line=error.line)
    if len(documents) != 1:
        message = f"the lock holds {len(documents)} YAML documents instead of one"
        return _make_problem(LockProblemKind.MALFORMED, path, message, _RENDER_AGAIN)
    try:
        return _read_value(documents[0], text, path, codec)
    except LockSchemaError as error:
        line, _ = documents[0].locator.locate(error.path)
        place = f"`{format_field(error.path)}` " if error.path else "the lock "
        return _make_problem(
            LockProblemKind.MALFORMED, path, place + error.problem, _RENDER_AGAIN, line=line, field=error.path
        )


def _read_value(
    document: YAMLDocument, text: bytes, path: str, codec: LockCodec[AnyLock]
) -> AnyLock | LockProblem[AnyLock]:
    value = document.value
    if newer := _newer_version(value, codec.schema.version):
        return _make_problem(
            LockProblemKind.NEWER_SCHEMA,
            path,
            f"the lock has schema version {newer}, which needs a newer kagent-render: this one knows"
            f" {codec.schema.version}",
            "update kagent-render",
            line=document.locator.locate(("spec", "schema", "version"))[0],
            field=("spec", "schema", "version"),
        )
    lock = codec.decode(_node_of(value, codec.name))
    problem = _check_content(lock, value, text, path, codec)
    return lock if problem is None else LockProblem(problem.kind, problem.diagnostic, lock)


def _newer_version(value: Any, known: int) -> int | None:
    """The schema version where it is beyond `known`: nothing else of such a lock has a known shape."""
    try:
        version = value["spec"]["schema"]["version"]
    except (TypeError, KeyError):
        return None
    return version if isinstance(version, int) and version > known else None


def _node_of(value: Any, codec: str) -> Node:
    document = Node(value)
    for name, expected in (("apiVersion", API_VERSION), ("kind", codec)):
        if document.text(name) != expected:
            raise LockSchemaError((name,), f"is not `{expected}`")
    return document


def _check_content(
    lock: AnyLock, value: Any, text: bytes, path: str, codec: LockCodec[AnyLock]
) -> LockProblem[Any] | None:
    ref = ObjectRef(API_VERSION, codec.name, value["metadata"]["namespace"], value["metadata"]["name"])
    try:
        revision = codec.digest(value)
        canonical = codec.dump(lock) if lock.schema.revision <= codec.schema.revision else dump_yaml(value)
    except CanonicalFormError as error:
        raise LockSchemaError(("spec", *error.path), error.problem) from None
    if revision != lock.revision:
        return _make_problem(
            LockProblemKind.EDITED,
            path,
            "the lock was edited: its content does not have the digest in `spec.revision`",
            "change the manifests instead and " + _RENDER_AGAIN,
            line=_line_at(text, text.find(b"\n  revision:") + 1),
            field=("spec", "revision"),
            ref=ref,
        )
    if text != canonical.encode():
        line = find_first_differing_line(canonical.encode(), text)
        return _make_problem(
            LockProblemKind.NOT_CANONICAL,
            path,
            f"line {line} of the lock is not as kagent-render writes it",
            _RENDER_AGAIN,
            line=line,
            ref=ref,
        )
    return None


def _line_at(text: bytes, offset: int) -> int:
    return text.count(b"\n", 0, offset) + 1


def _make_problem(
    kind: LockProblemKind,
    path: str,
    message: str,
    hint: str,
    *,
    line: int = 1,
    field: FieldPath = (),
    ref: ObjectRef | None = None,
) -> LockProblem[Any]:
    reason = Reason.LOCK_CONFLICT if kind is LockProblemKind.CONFLICT else Reason.LOCK_INVALID
    place = SourcePosition(path, line, 1)
    return LockProblem(
        kind,
        Diagnostic(reason, message, hint=hint, object=ref, field=format_field(field) or None, source=place),
    )


def decode_lock(document: Node) -> Lock:
    """The lock in a document of the right kind; raises ShapeError."""
    lock = _decode_spec(document.node("metadata").text("namespace"), document.node("spec"))
    if document.node("metadata").text("name") != f"{lock.pair.template}-{lock.pair.harness}":
        raise LockSchemaError(
            ("metadata", "name"), "does not name the root template and the Harness of the lock"
        )
    return lock


def _decode_spec(namespace: str, spec: Node) -> Lock:
    harness = _d1(spec.node("harness"))
    templates = spec.records("templates", _d2)
    root = next((template.name for template in templates if not template.path), None)
    if root is None:
        raise LockSchemaError((*spec.path, "templates"), "has no root template")
    schema = spec.node("schema")
    return Lock(
        pair=PairRef(namespace, harness.name, root),
        target=spec.text("target"),
        harness=harness,
        templates=templates,
        bindings=spec.records("bindings", _d3),
        prompts=spec.records("prompts", _d4),
        inputs=spec.records("inputs", _d5),
        artifacts=spec.records("artifacts", _d6),
        credentials=spec.records("credentials", _d8),
        egress=spec.records("egress", _d10),
        capabilities=_d11(spec.node("capabilities")),
        boundaries=spec.records("boundaries", _d12),
        retained=spec.records("retained", _d13),
        schema=LockSchema(schema.integer("version"), schema.integer("revision")),
        revision=spec.text("revision"),
    )


def _d1(node: Node) -> LockedHarness:
    return LockedHarness(
        api_version=node.text("apiVersion"),
        name=node.text("name"),
        variant=node.text("variant"),
        image=node.text("image"),
        spec_digest=node.text("specDigest"),
        fields=node.text_map("fields"),
    )


def _d2(node: Node) -> LockedTemplate:
    return LockedTemplate(
        path=node.text("path"),
        name=node.text("name"),
        api_version=node.text("apiVersion"),
        spec_digest=node.text("specDigest"),
        fields=node.text_map("fields"),
        labels=node.text_map("labels"),
        description=node.optional_text("description") or "",
    )


def _d3(node: Node) -> LockedBinding:
    return LockedBinding(
        path=node.text("path"),
        isolation=node.text("isolation"),
        boundary=node.text("boundary"),
        description=node.text("description"),
    )


def _d4(node: Node) -> LockedPrompt:
    return LockedPrompt(node.text("path"), node.flag("template"), node.text("digest"), node.text("text"))


def _d5(node: Node) -> LockedInput:
    return LockedInput(
        api_version=node.text("apiVersion"),
        kind=node.text("kind"),
        name=node.text("name"),
        digest=node.text("digest"),
        used_by=node.texts("usedBy"),
        key=node.optional_text("key"),
    )


def _d6(node: Node) -> LockedArtifact:
    manifest = None
    if "manifest" in node.value:
        block = node.node("manifest")
        manifest = LockedPluginManifest(block.text("name"), block.optional_text("version"))
    return LockedArtifact(
        source=node.node("source").value,
        tree_digest=node.text("treeDigest"),
        skills=node.records("skills", _d7),
        manifest=manifest,
    )


def _d7(node: Node) -> LockedSkill:
    return LockedSkill(node.text("name"), node.text("path"), node.text("digest"))


def _d8(node: Node) -> LockedCredential:
    return LockedCredential(
        boundary=node.text("boundary"),
        env=node.text("env"),
        name=node.text("name"),
        key=node.text("key"),
        optional=node.flag("optional", default=False),
        bindings=node.records("bindings", _d9) if "bindings" in node.value else (),
    )


def _d9(node: Node) -> LockedHeader:
    return LockedHeader(node.text("hostname"), node.text("header"), node.optional_text("prefix") or "")


def _d10(node: Node) -> LockedEgress:
    rules = node.records("rules", lambda rule: rule.value) if "rules" in node.value else None
    return LockedEgress(node.text("boundary"), node.texts("origins"), rules)


def _d11(node: Node) -> LockedCapabilities:
    return LockedCapabilities(node.text("record"), node.text("version"), node.text("digest"))


def _d12(node: Node) -> LockedBoundary:
    adapter = node.node("adapter")
    boundary = LockedBoundary(
        path=node.text("path"),
        adapter=LockedAdapter(adapter.text("name"), adapter.text("format")),
        requirements=node.texts("requirements"),
        actor_template=node.object_name("actorTemplate"),
        spec_digest=node.text("specDigest"),
    )
    if node.text("manifest") != boundary.manifest:
        raise LockSchemaError((*node.path, "manifest"), "is not the path of the ActorTemplate's manifest")
    return boundary


def _d13(node: Node) -> RetainedRevision:
    return RetainedRevision(node.text("revision"), node.object_names("actorTemplates"))


def _revision(document: Mapping[str, Any]) -> str:
    return document_revision(document["spec"])


PREPARED_REVISION: Final[LockCodec[Lock]] = LockCodec(KIND, LockSchema(), decode_lock, _revision, dump_lock)
"""The kind of a pair's lock."""


def read_lock(text: bytes, path: str) -> Lock | LockProblem[Lock]:
    """The lock in the file `path` with the content `text`, or the first problem with it.

    A lock of a newer schema revision is read without the fields that this version does not know.
    """
    return read_lock_file(text, path, PREPARED_REVISION)
