"""Container environment variables and the source fields that they come from."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable

from kagent_render.common.diagnostics.model import FieldPath, SourcePosition
from kagent_render.common.formats.document import Document
from kagent_render.common.values import value_class
from kagent_render.manifests.hub import KAGENT_V1, SecretKeyRef

EnvValue = str | SecretKeyRef


@value_class
class Provenance:
    """The field of a source document that a value comes from."""

    document: Document
    field: FieldPath

    @property
    def position(self) -> SourcePosition:
        """The field's position in its source file."""
        return self.document.position(self.field)

    @property
    def isolation_hint(self) -> str:
        """A hint on how to give a sub-agent its own runtime, worded for this document's API version."""
        if self.document.ref.api_version == KAGENT_V1:
            return "run the sub-agent as a separate Agent"
        return "set `isolation: Dedicated` on the sub-agent's binding"

    @property
    def sharing_hint(self) -> str:
        """A hint on how to make a Dedicated sub-agent Shared, worded for this document's API version."""
        if self.document.ref.api_version == KAGENT_V1:
            return "remove the sub-agent from its parent's annotation `render.kagent.dev/dedicated`"
        return "set `isolation: Shared` on the sub-agent's binding"


@value_class
class EnvVar:
    """An environment variable with a literal value or a Secret reference.

    `origin` is the manifest field that the variable comes from, or None if kagent-render generates it.
    """

    name: str
    value: EnvValue
    origin: Provenance | None = dataclasses.field(default=None, compare=False)

    @property
    def size(self) -> int:
        """The size of `NAME=value` in bytes. A Secret's value is unknown and counts as empty."""
        value = self.value if isinstance(self.value, str) else ""
        return len(self.name.encode()) + 1 + len(value.encode())


def deduplicate(variables: Iterable[EnvVar]) -> tuple[EnvVar, ...]:
    """Merge variables of the same name, keeping the first position and the last value, as kagent does."""
    kept: dict[str, EnvVar] = {}
    for variable in variables:
        kept[variable.name] = variable
    return tuple(kept.values())
