"""Refuse a copy of a Secret in `.kagent/external/` that still has its values.

Users fill that directory with `kubectl get -o yaml`, which prints a Secret's values too. Nothing deploys the
directory, and we need only the names of the keys, so a value there can only leak. A Secret anywhere else is
the user's to deploy, and is left alone.

The ordinary YAML reader discards a Secret's values, so this module composes the file itself. It looks only at
whether a value is empty, and keeps none.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity, SourcePosition
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.fields import get_field
from kagent_render.common.formats.yaml_composer import Composer, open_events
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.common.fs.reader import Reader, ReadError
from kagent_render.manifests.objects import as_yaml, unwrap_lists
from kagent_render.sources.files.parsing import visible_text

_VALUE_FIELDS: Final[tuple[FieldPath, ...]] = (
    ("data",),
    ("stringData",),
    # `kubectl apply` keeps the whole manifest here, including its values.
    ("metadata", "annotations", "kubectl.kubernetes.io/last-applied-configuration"),
)
_SECRET_KIND: Final = re.compile(rb"""kind["']?\s*:\s*["']?Secret(List)?\b""")
"""Matches `kind: Secret`, in YAML or JSON."""
_HINT: Final = (
    'replace each value with `""`, and remove `metadata.annotations`; if the file was ever committed, also'
    " rotate the credential"
)


def check_saved_secrets(reader: Reader, path: str) -> Iterator[Diagnostic]:
    """Report each Secret in an external manifest that has a value, or that we cannot check for one."""
    try:
        data = reader.read(path)
    except ReadError:
        return  # The file cannot be parsed either, which reports the cause.
    if b"Secret" not in visible_text(data):
        return
    try:
        objects = list(_read_with_values(path, data))
    except YAMLInvalidError as error:
        # PowerShell's `>` writes UTF-16, and a second `kubectl get` with `>>` repeats every key.
        if _SECRET_KIND.search(visible_text(data)):
            yield Diagnostic(
                Reason.SECRET_VALUE_SAVED,
                f"this copy of a Secret may have its values, and cannot be checked: {error.message}",
                severity=Severity.WARNING,
                hint=f"correct the file, {_HINT}",
                source=SourcePosition(path, error.line, error.column),
                sensitive=True,
            )
        return
    for document in objects:
        if (document.ref.group, document.ref.kind) != ("", "Secret"):
            continue
        filled = [field for field in _VALUE_FIELDS if _has_plain_value(get_field(document.value, *field))]
        if filled:
            yield document.diagnostic(
                Reason.SECRET_VALUE_SAVED,
                filled[0],
                "this copy of a Secret has its values, which must not be committed",
                hint=_HINT,
                severity=Severity.WARNING,
                sensitive=True,
            )


def _read_with_values(path: str, data: bytes) -> Iterator[Document]:
    text = as_yaml(path, data)
    located = read_yaml(text)  # This also enforces the limits, and explains a syntax error.
    composed = Composer(open_events(text), text.decode("utf-8-sig"), strict=True).documents()
    for with_values, with_positions in zip(composed, located, strict=True):
        yield from unwrap_lists(path, with_values.value, with_positions.locator)


def _has_plain_value(value: object) -> bool:
    if isinstance(value, dict):
        return any(map(_has_plain_value, value.values()))
    # SOPS replaces a value with `ENC[...]`, which is meant to be committed.
    if isinstance(value, str) and value.startswith("ENC["):
        return False
    return value not in (None, "", [])
