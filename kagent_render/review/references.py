"""Follow references between Kubernetes objects of any kind, without knowing their schemas.

A string counts as a reference if it is an object's name and its context suggests that object's kind. The
context is the field's name, or a `kind` field next to it. False matches are possible, but they only make a
review stricter.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.values import value_class
from kagent_render.manifests.objects import get_field, is_primary, walk_fields, walk_strings
from kagent_render.manifests.v0 import OLD_GROUP
from kagent_render.sources.checkout import CHART_FILE, Checkout, is_kustomization, resolve_path

_FIELD_NAMES: Final = {
    "Secret": "secret(?!key$|store)|credential",
    "ConfigMap": "configmap|from$|datasources",
    "Service": "service(?!account)|address",
    "Agent": "agent$",
    "AgentTemplate": "template",
    "MCPServer": "^mcpserver$",
    "RemoteMCPServer": "server$",
    "PersistentVolumeClaim": "claimname",
}
"""Maps a kind to a regex for the lower-case field names that refer to it. The default is the kind's name."""

_ADDRESS_FIELD: Final = re.compile("url$|host$|endpoint$")
_CLUSTER_HOST: Final = re.compile(
    r"(?:\w+://)?([\w-]+)(?:\.([\w-]+)(?:\.svc(?:\.[\w.-]*)?)?)?\.?(?::\d+)?(?:[/?]|$)"
)
_CHART_ACCOUNTS: Final = ("kagent-controller", "kagent-tools")
_KAGENT_CHART: Final = re.compile(r"(.*/)?kagent(-tools)?/?")


@value_class
class Reference:
    """A possible reference to an object.

    Attributes:
        hint: A clue to the object's kind: either the kind in lower case, or the name of the referring field.
        is_compiled: Whether the renderer reads the object, so that the review already shows its changes.
        is_server: Whether the reference comes from the address of an MCP server.
    """

    hint: str
    namespace: str | None
    name: str
    is_compiled: bool = False
    is_server: bool = False


def list_references(document: Document) -> Iterator[Reference]:
    """Yield the references in an object."""
    value, namespace = {it: document.value.get(it) for it in ("spec", "roleRef")}, document.ref.namespace
    if document.ref.group == OLD_GROUP and "Agent" in document.ref.kind and "modelConfig" not in repr(value):
        yield Reference("modelconfig", namespace, "default-model-config", is_compiled=True)
    if document.ref.group == OLD_GROUP and ("Agent" in document.ref.kind or document.ref.kind == "MCPServer"):
        # The controller creates a ServiceAccount with the object's name.
        yield Reference("serviceaccount", namespace, document.ref.name or "")
        for group in ("system:serviceaccounts", f"system:serviceaccounts:{namespace}"):
            yield Reference("group", None, group)
    for field, text in walk_fields(value):
        keys = [it for it in field if isinstance(it, str)]
        hint = next(it for it in reversed(keys) if it not in ("name", "ref")).lower()
        if is_primary(document) and _ADDRESS_FIELD.search(hint):
            if host := _CLUSTER_HOST.match(text.lower()):
                yield Reference(
                    "address", host[2] or namespace, host[1], is_server="Model" not in document.ref.kind
                )
        elif text and " " not in text:
            siblings = as_mapping(get_field(value, *field[:-1])) if field[-1] == "name" else {}
            prefix, _, name = text.rpartition("/")
            hint = str(siblings.get("kind") or siblings.get("type") or hint).lower()
            is_compiled = is_primary(document) and not {"env", "envFrom", "volumes", "configMapRefs"} & set(
                keys
            )
            scope = prefix or siblings.get("namespace") or namespace
            yield Reference(hint, scope and str(scope), name, is_compiled, "mcpServer" in keys)


def _list_provided(document: Document) -> Iterator[tuple[str, object, object]]:
    """Yield (kind, namespace, name) of an object and of those it affects, such as a Secret it creates."""
    ref, value = document.ref, document.value
    yield ref.kind, ref.namespace, ref.name
    if ref.kind in ("MCPServer", "Endpoints"):
        yield "Service", ref.namespace, ref.name
    elif ref.kind == "EndpointSlice":
        yield "Service", ref.namespace, get_field(value, "metadata", "labels", "kubernetes.io/service-name")
    elif ref.kind.endswith("RoleBinding"):
        for it in as_list(value.get("subjects")):
            yield str(get_field(it, "kind")), get_field(it, "namespace"), get_field(it, "name")
    elif re.search("Secret(?!Store)|^Certificate$|^OnePasswordItem$", ref.kind):
        names = (
            it
            for field, it in walk_fields(value.get("spec"))
            if field and str(field[-1]).lower().endswith("name")
        )
        yield from (("Secret", ref.namespace, it) for it in (ref.name, *names))


class ObjectIndex:
    """Finds the objects that a reference may point to. Objects without a namespace match any namespace."""

    def __init__(self, documents: Iterable[Document]) -> None:
        self.documents = list(documents)
        self._by_name: defaultdict[str, list[tuple[str, object, Document]]] = defaultdict(list)
        for document in (it for it in self.documents if it.ref.kind and it.ref.name):
            for kind, namespace, name in _list_provided(document):
                self._by_name[str(name)].append((kind, namespace, document))

    def find_named(self, namespace: str | None, name: str) -> list[tuple[str, Document]]:
        """Return (kind, object) for each object that is called `name` or creates something with that name."""
        return [
            (kind, it)
            for kind, scope, it in self._by_name.get(name, ())
            if not scope or namespace in (None, scope) or "${" in str(scope)
        ]

    def find(self, reference: Reference) -> list[Document]:
        """Return the objects that a reference may point to, including an MCP server's workloads."""
        named = self.find_named(reference.namespace, reference.name)
        hint = reference.hint
        found = [
            it
            for kind, it in named
            if hint == kind.lower() or re.search(_FIELD_NAMES.get(kind, re.escape(kind.lower())), hint)
        ]
        if reference.is_server:
            found += [
                it for service in found if service.ref.kind == "Service" for it in self._select(service)
            ]
            found += (it for kind, it in named if kind == "HelmRelease")
        return found

    def _select(self, service: Document) -> Iterator[Document]:
        selector = as_mapping(get_field(service.value, "spec", "selector"))
        for it in self.documents if selector else ():
            owner = get_field(it.value, "spec", "jobTemplate") or it.value
            pod = it.value if it.ref.kind == "Pod" else get_field(owner, "spec", "template")
            is_near = len({it.ref.namespace, service.ref.namespace} - {None}) < 2
            if is_near and all(
                get_field(pod, "metadata", "labels", key) == selector[key] for key in selector
            ):
                yield it


def find_chart_settings(index: ObjectIndex, checkout: Checkout) -> Iterator[Document]:
    """Yield the objects that install kagent's Helm chart, the chart's values, and its role bindings."""
    for name in _CHART_ACCOUNTS:
        yield from index.find(Reference("serviceaccount", None, name))
    for document in index.documents:
        directory, name = posixpath.split(document.path)
        if name == CHART_FILE:
            for entry in _find_chart_entries(document.value.get("dependencies"), "name"):
                keys = (str(entry.get("alias") or entry["name"]), "global")
                yield replace(document, value=entry)
                for path in checkout.files(directory):
                    for values in checkout.documents(path) if "values" in posixpath.basename(path) else ():
                        yield replace(values, value={key: values.value.get(key) for key in keys})
            continue
        entries = (
            _find_chart_entries(document.value.get("helmCharts"), "name") if is_kustomization(name) else []
        )
        entries += _find_chart_entries(document.value.get("releases"), "chart")  # Helmfile
        settings = [replace(document, value=it) for it in entries]
        for it in [document] if _installs_chart(document, index) else settings:
            yield it
            for text in (text for text in walk_strings(it.value) if text.endswith((".yaml", ".yml"))):
                paths = (resolve_path(directory, text), resolve_path("", re.sub(r"^(\$[^/]*)?/", "", text)))
                yield from (values for path in filter(None, paths) for values in checkout.documents(path))


def _find_chart_entries(entries: object, key: str) -> list[dict[str, str]]:
    return [it for it in as_list(entries) if _KAGENT_CHART.fullmatch(str(get_field(it, key)))]


def _installs_chart(document: Document, index: ObjectIndex) -> bool:
    if document.ref.kind not in ("HelmRelease", "HelmChart", "Application", "ApplicationSet"):
        return False
    sources = index.find(
        Reference("ocirepository", None, str(get_field(document.value, "spec", "chartRef", "name")))
    )
    names = [
        text
        for it in (document, *sources)
        for field, text in walk_fields(it.value)
        if field[-1] == "chart" or text.startswith(("oci://", "ghcr.io/")) or "chartRef" in field
    ]
    return any(map(_KAGENT_CHART.fullmatch, names))
