"""Find the credentials that are written in a project's manifests, instead of being kept in Secrets.

A lock copies the manifests of an agent, and the keys that they read from ConfigMaps. This module gives each
of those values the name under which it is used, and lets `evidence.py` judge it. For example, if the header
`X-API-Key` comes from the key `desk` of a ConfigMap, the name that counts is `X-API-Key`.
"""

from __future__ import annotations

import base64
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field, walk_fields
from kagent_render.common.fs.paths import STANDARD_INPUT
from kagent_render.common.values import group_by
from kagent_render.manifests.hub import KAGENT_V1_GROUP, KUBEAGENTS_GROUP
from kagent_render.manifests.objects import find_model_config_maps, is_data_reference, is_primary
from kagent_render.manifests.schemas.kubeagents.config_maps import MODEL_KEY, list_visible_keys
from kagent_render.manifests.sizes import check_size, select_copied
from kagent_render.redaction.evidence import find_evidence
from kagent_render.redaction.names import PROSE

_HINTS: Final = {
    "EgressPolicy": "move the value to a Secret and reference it with `secretKeyRef` in an EgressPolicy",
    "Harness": "move the value to a Secret and reference it with `credentialRef`",
    "RemoteMCPServer": "move the value to a Secret and reference it with `valueFrom`",
    "ModelConfig": "move the value to a Secret and reference it with `apiKeySecret` and `apiKeySecretKey`",
    "AgentPlugin": "move the value to a Secret and reference it with `valueFrom.secretKeyRef` in `env`",
    "PlatformAgent": "move the value to a Secret and reference it with `valueFrom.secretKeyRef`",
}


def find_literals(documents: Sequence[Document]) -> Iterator[tuple[Document, FieldPath]]:
    """Yield the fields with credentials, in kagent's objects and in the ConfigMaps that those refer to."""
    # An oversized manifest reaches no lock, and searching it would delay its refusal by seconds.
    documents = [document for document in documents if not check_size(document)]
    by_name = group_by(documents, lambda found: (found.ref.kind, found.ref.namespace, found.ref.name))
    for document in filter(is_primary, documents):
        copied = select_copied(document)
        for field, text in walk_fields(copied):
            if find_evidence(_name_field(copied, field), text):
                yield document, field
            if is_data_reference(field):
                for config_map in by_name.get(("ConfigMap", document.ref.namespace, text), ()):
                    yield from _search_config_map(config_map, copied, field[:-1], document.ref.group)
    # A PlatformAgent's lock copies its model's configuration, although no field refers to it.
    for config_map in find_model_config_maps(documents):
        text = get_field(config_map.value, "data", MODEL_KEY)
        if isinstance(text, str) and find_evidence(MODEL_KEY, text):
            yield config_map, ("data", MODEL_KEY)
        if find_evidence(MODEL_KEY, _decode(get_field(config_map.value, "binaryData", MODEL_KEY))):
            yield config_map, ("binaryData", MODEL_KEY)


def _decode(encoded: object) -> str:
    """Return the text in a value of `binaryData`. An invalid value has an error of its own."""
    try:
        return base64.b64decode(str(encoded or "")).decode(errors="replace")
    except ValueError:
        return ""


def _name_field(manifest: Any, field: FieldPath) -> str:
    """Return the name that says what a field's text is for."""
    *parents, last = field
    parent = get_field(manifest, *parents)
    if any(key in PROSE for key in field) and not {"env", "defaultHeaders"}.intersection(parents):
        return PROSE[0]
    if isinstance(last, int):  # In `[--token, VALUE]`, the name is the item before.
        previous = str(parent[last - 1]) if last else ""
        is_option = previous.startswith("--") and "=" not in previous and not parent[last].startswith("-")
        return previous if is_option else ""
    # The address of a repository can have a random ID, as a gist's does, but Git takes no key there.
    if last == "url" and {"git", "gitRefs"}.intersection(parents):
        return ""
    if last == "value":
        return str(parent.get("name"))
    # A credential's `prefix` goes into the same header. A field called `key` selects a label or an entry.
    return {"prefix": "token", "key": ""}.get(last, last)


def _search_config_map(
    config_map: Document, referrer: Any, reference: FieldPath, group: str
) -> Iterator[tuple[Document, FieldPath]]:
    selected = get_field(referrer, *reference, "key")
    visible: Collection[Any] | None = None if selected is None else [selected]
    if group == KUBEAGENTS_GROUP:  # Their locks omit the keys that a volume does not mount.
        visible = list_visible_keys(referrer, reference)
    name = ""
    if "valueFrom" in reference:
        name = str(get_field(referrer, *reference[: reference.index("valueFrom")], "name"))
    elif any(str(key).removesuffix("From") in PROSE for key in reference):
        name = PROSE[0]
    for key, text in as_mapping(config_map.value.get("data")).items():
        if visible is not None and key not in visible:
            continue
        names = [name] if name in PROSE else [name or key, key]
        if any(find_evidence(used_as, str(text)) for used_as in names):
            yield config_map, ("data", key)


def check_literals(documents: Sequence[Document]) -> Iterator[Diagnostic]:
    """Report each of the fields that `find_literals` yields. The documents need not be valid."""
    for document, field in find_literals(documents):
        yield report_literal(document, field)


def report_literal(document: Document, field: FieldPath) -> Diagnostic:
    """Return the warning about a credential in a file, or the error about one from standard input."""
    kind = document.ref.kind
    if kind == "Harness" and document.ref.group == KAGENT_V1_GROUP:
        kind = "EgressPolicy"  # A kagent 1.x Harness cannot refer to Secrets.
    hint = _HINTS.get(kind, "move the value to a Secret and refer to it by name")
    is_url = kind == "RemoteMCPServer" and field == ("spec", "url")
    if is_url:  # A URL cannot come from a Secret.
        hint = "take the key out of the URL, and send it from a Secret with `headersFrom`"
    # A value in a file is in Git already, but a piped one would get there through the lock.
    if document.path == STANDARD_INPUT:
        message = "the value looks like a credential, so it is not copied from standard input to the lock"
        return document.diagnostic(Reason.CREDENTIAL_LITERAL, field, message, hint=hint, sensitive=True)
    if is_url:
        hint += "; if it is only a public ID, add this warning to `spec.accept`"
    return document.diagnostic(
        Reason.CREDENTIAL_LITERAL,
        field,
        "the value looks like a credential",
        hint=hint,
        severity=Severity.WARNING,
        sensitive=True,
    )
