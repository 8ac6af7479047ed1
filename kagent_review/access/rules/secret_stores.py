"""Follow a Secret to the item in a secret store that supplies its value, for the rule `credential`.

Many repositories hold no Secrets, only instructions for an operator such as External Secrets. Changing an
ExternalSecret's `remoteRef.key` from `dev/github` to `prod/github` gives an agent another credential,
although the Secret keeps its name. So the store and the item are a grant too. The value is not, which means
that a credential can be rotated without failing the gate.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.manifests.objects import (
    get_field,
    get_list,
    walk_fields,
)
from kagent_review.access.environments import Environment
from kagent_review.access.grants import Grant, Wording
from kagent_review.access.pods import SecretUse
from kagent_review.access.steps import freeze, step_at
from kagent_review.inventory.links.references import ANY


def list_origins(secret: SecretUse, environment: Environment) -> Iterator[Grant]:
    """Yield a grant for each item in a secret store that may supply the value of a Secret."""
    for producer in environment.graph.find("Secret", secret.namespace, secret.name):
        if producer.ref.kind in ("Secret", "SealedSecret", "SopsSecret", "Certificate", "PushSecret"):
            continue  # These hold or make the value themselves.
        reference = as_mapping(get_field(producer.value, "spec", "secretStoreRef"))
        store_kind, store_name = reference.get("kind") or "SecretStore", reference.get("name")
        stores = environment.find(str(store_kind), secret.namespace, str(store_name))
        backend = [store_name]
        for store in stores:
            backend += _identify_store(store)
        path = tuple(step_at(document, "spec") for document in (producer, *stores))

        for item in _list_store_items(producer, secret.key):
            origin = f"{_name_store_item(item)} in {store_name or producer.ref.kind}"
            yield Grant(
                (secret.title, freeze([backend, _identify_store_item(item)])),
                Wording(secret.title, "comes from", target=origin),
                path,
            )


def _identify_store(store: Document) -> list[str]:
    """Return the settings that say which vault or cloud project a SecretStore reads."""
    provider = get_field(store.value, "spec", "provider")
    # How the operator logs in to the store does not change what it reads there.
    return sorted(text for field, text in walk_fields(provider) if "auth" not in field)


def _list_store_items(producer: Document, secret_key: str) -> list[object]:
    """Return the parts of an operator's object that decide the value of one key of its Secret."""
    spec = as_mapping(producer.value.get("spec"))
    # We do not know the fields of other operators, so all count, except those about timing.
    if producer.ref.kind != "ExternalSecret":
        return [{key: value for key, value in spec.items() if not re.search("(?i)refresh|restart", key)}]
    # `dataFrom` can supply any key, and a template can copy any item into any key.
    items = list(get_list(spec, "dataFrom"))
    has_template = bool(get_field(spec, "target", "template"))
    for item in get_list(spec, "data"):
        if has_template or secret_key in (ANY, get_field(item, "secretKey")):
            items.append(item)
    return items


def _identify_store_item(item: object) -> list[str]:
    """Return the settings that choose an item in a store, such as `key=prod/openai`."""
    settings = []
    for field, text in walk_fields(item, ("",)):
        # Another `version` is a rotation, and fields such as `decodingStrategy` only say how it is read.
        if not re.search("version|Strategy|Policy", str(field[-1])):
            settings.append(f"{field[-1]}={text}")
    return sorted(settings)


def _name_store_item(item: object) -> str:
    name = get_field(item, "remoteRef", "key") or get_field(item, "extract", "key")
    if not name:
        return "the items that a search finds" if get_field(item, "find") else "an item"
    if part := get_field(item, "remoteRef", "property"):
        return f"{name} ({part})"
    return str(name)
