"""Decode the objects that agents refer to but that are not kagent's own: ConfigMaps and Secrets.

Of a Secret we read only the names of its keys. Most repositories do not commit the Secret itself, so we also
derive those names from the ExternalSecret or SealedSecret that creates it.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Any, Final

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, ObjectRef
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.fs.contents import describe_ciphertext
from kagent_render.manifests.envelope import (
    check_mapping,
    check_not_encrypted,
    check_strings,
    check_variables,
)
from kagent_render.manifests.hub import ConfigMap, Secret
from kagent_render.manifests.sizes import check_size


def _decode_config_map(document: Document) -> ConfigMap | list[Diagnostic]:
    if oversized := check_size(document):
        return oversized
    encrypted = _check_embedded_files(document) or check_not_encrypted(document)
    if errors := encrypted + check_variables(document):
        return errors
    for key in ("data", "binaryData"):
        errors += check_strings(document, (key,), "a ConfigMap's values must be strings")
    data, binary = as_mapping(document.value.get("data")), as_mapping(document.value.get("binaryData"))
    return errors or ConfigMap(document.ref, {"data": data}, document, data=data, binary=frozenset(binary))


def report_binary_key(referrer: Document, field: FieldPath, config_map: str, key: str) -> Diagnostic:
    """Build the error for a `field` that reads text from a key under a ConfigMap's `binaryData`.

    kustomize puts a file there if it is not UTF-8. If an overlay merges such a file, the base's text stays
    under `data`, so readers must look for this before they look there.
    """
    return referrer.diagnostic(
        Reason.CONFIG_MAP_KEY_NOT_FOUND,
        field,
        f"key `{key}` of ConfigMap `{config_map}` is under `binaryData`, which kagent does not read",
        hint=f"save the file for `{key}` as UTF-8; if there is no such file, move the text to `data`",
    )


def _check_embedded_files(config_map: Document) -> list[Diagnostic]:
    """Reject the values that a build copied from an encrypted file, as `configMapGenerator` can."""
    errors = []
    for section in ("data", "binaryData"):
        for key, value in as_mapping(config_map.value.get(section)).items():
            data = str(value).encode(errors="replace")
            if section == "binaryData":
                with suppress(ValueError):
                    data = base64.b64decode(data)
            if problem := describe_ciphertext(data):
                message = f"the file `{key}` in ConfigMap `{config_map.ref.name}` {problem}"
                hint = "store it as plain text, because the output is not encrypted"
                errors.append(
                    config_map.diagnostic(
                        Reason.SOURCE_ENCRYPTED, (section, key), message, hint=hint, sensitive=True
                    )
                )
    return errors


def _decode_secret(document: Document) -> Secret | list[Diagnostic]:
    """Read the key names of a Secret, without using its values."""
    errors = [*check_mapping(document, ("data",)), *check_mapping(document, ("stringData",))]
    keys = {*as_mapping(document.value.get("data")), *as_mapping(document.value.get("stringData"))}
    return errors or _build_secret(document, document.ref, keys)


def _decode_external_secret(document: Document) -> Secret | list[Diagnostic]:
    """Derive the name and keys of the Secret that an ExternalSecret creates.

    Return an empty list if the ExternalSecret uses `dataFrom` or `templateFrom`, because its manifest then
    does not list the keys.

    The keys normally come from `spec.data`. Keys in `spec.target.template.data` replace those, or are added
    to them if the template's `mergePolicy` is `Merge`.
    """
    spec = as_mapping(document.value.get("spec"))
    target = as_mapping(spec.get("target"))
    template = as_mapping(target.get("template"))
    if spec.get("dataFrom") or template.get("templateFrom"):
        return []
    fetched = {
        item["secretKey"]
        for item in as_list(spec.get("data"))
        if isinstance(item, dict) and isinstance(item.get("secretKey"), str)
    }
    templated = set(as_mapping(template.get("data")))
    keys = templated if templated and template.get("mergePolicy") != "Merge" else fetched | templated
    return _build_secret(document, _override_ref(document.ref, target.get("name"), None), keys)


def _decode_sealed_secret(document: Document) -> Secret:
    """Derive the Secret that a SealedSecret creates."""
    spec = as_mapping(document.value.get("spec"))
    template = as_mapping(spec.get("template"))
    metadata = as_mapping(template.get("metadata"))
    keys = {*as_mapping(spec.get("encryptedData")), *as_mapping(template.get("data"))}
    ref = _override_ref(document.ref, metadata.get("name"), metadata.get("namespace"))
    return _build_secret(document, ref, keys)


def declares_secret(document: Document) -> bool:
    """Return whether a manifest is a Secret, or creates one."""
    ref = document.ref
    return (ref.group, ref.kind) in SUPPORTING_DECODERS and ref.kind != "ConfigMap"


def merge_secrets(secrets: list[Secret]) -> dict[tuple[str, str], Secret]:
    """Index Secrets by namespace and name, merging the keys if several manifests create the same one."""
    merged: dict[tuple[str, str], Secret] = {}
    for item in secrets:
        key = (item.namespace, item.name)
        first = merged.get(key)
        merged[key] = (
            item if first is None else _build_secret(first.document, first.ref, first.keys | item.keys)
        )
    return merged


def _build_secret(document: Document, ref: ObjectRef, keys: Collection[str]) -> Secret:
    return Secret(ref, {"keys": sorted(keys)}, document, keys=frozenset(keys))


def _override_ref(ref: ObjectRef, name: Any, namespace: Any) -> ObjectRef:
    """Return `ref` with the name and namespace that a manifest chose for its Secret, if it chose any."""
    return ObjectRef(
        ref.api_version,
        ref.kind,
        namespace if isinstance(namespace, str) and namespace else ref.namespace,
        name if isinstance(name, str) and name else ref.name,
    )


SUPPORTING_DECODERS: Final[
    dict[tuple[str, str], Callable[[Document], ConfigMap | Secret | list[Diagnostic]]]
] = {
    ("", "ConfigMap"): _decode_config_map,
    ("", "Secret"): _decode_secret,
    ("external-secrets.io", "ExternalSecret"): _decode_external_secret,
    ("bitnami.com", "SealedSecret"): _decode_sealed_secret,
}
"""The function that returns an object or its errors, by API group and kind."""
