"""Build, parse and decode manifests in tests."""

from __future__ import annotations

from typing import Any

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.manifests.decoding import decode_documents
from kagent_render.manifests.index import ObjectIndex
from kagent_render.manifests.objects import as_yaml, extract_objects

ZEROS = "0" * 64
IMAGE = f"registry.example.com/agent-runtime@sha256:{ZEROS}"

HARNESS = f"""\
apiVersion: kagent.dev/v1alpha2
kind: Harness
metadata: {{namespace: team, name: runtime}}
spec:
  python: {{}}
  workload:
    image: {IMAGE}
  allowedAgentTemplates:
    selector: {{}}
"""


def documents(*texts: str) -> list[Document]:
    """Parse each text as a separate YAML file."""
    return [
        Document(f"{number}.yaml", document.value, document.locator)
        for number, text in enumerate(texts)
        for document in read_yaml(text.encode())
    ]


def read_objects(path: str, data: bytes) -> list[Document]:
    """Return the objects in a file that the renderer uses, or raise `YAMLInvalidError`."""
    contents = read_yaml(as_yaml(path, data))
    return [document for content in contents for document in extract_objects(path, content)]


def object_index(*texts: str) -> ObjectIndex:
    """Decode manifests and assert that they are valid."""
    decoded, diagnostics = decode_documents(documents(*texts))
    assert not [diagnostic for diagnostic in diagnostics if diagnostic.is_error], diagnostics
    return decoded


def build_manifest(
    api_version: str,
    kind: str,
    name: str,
    /,
    namespace: str | None = "team",
    labels: dict[str, str] | None = None,
    **content: Any,
) -> dict[str, Any]:
    """Build a Kubernetes object. `content` holds its top-level fields, such as `spec` or `data`."""
    metadata: dict[str, Any] = {"name": name}
    if namespace:
        metadata["namespace"] = namespace
    if labels:
        metadata["labels"] = labels
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **content}


def format_manifest(api_version: str, kind: str, name: str, spec: str) -> str:
    """Return the YAML of an object in the namespace `team`. `spec` is a flow mapping, on line 4."""
    metadata = f"{{namespace: team, name: {name}}}"
    return f"apiVersion: {api_version}\nkind: {kind}\nmetadata: {metadata}\nspec: {spec}\n"


def model(spec: str, name: str = "model") -> str:
    """Return the YAML of a ModelConfig. `spec` is a flow mapping."""
    return format_manifest("kagent.dev/v1alpha2", "ModelConfig", name, spec)


def server(spec: str, name: str = "server") -> str:
    """Return the YAML of a RemoteMCPServer. `spec` is a flow mapping."""
    return format_manifest("kagent.dev/v1alpha2", "RemoteMCPServer", name, spec)


def reasons_and_fields(diagnostics: list[Diagnostic]) -> list[tuple[str, str | None]]:
    """Reduce each diagnostic to its reason and field."""
    return [(diagnostic.reason.value, diagnostic.field) for diagnostic in diagnostics]
