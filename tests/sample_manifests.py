"""Build, parse and decode manifests in tests."""

from __future__ import annotations

from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.manifests.decoding import decode_documents
from kagent_render.manifests.index import ObjectIndex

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


def object_index(*texts: str) -> ObjectIndex:
    """Decode manifests and assert that they are valid."""
    decoded, diagnostics = decode_documents(documents(*texts))
    assert not [diagnostic for diagnostic in diagnostics if diagnostic.is_error], diagnostics
    return decoded


def model(spec: str, name: str = "model") -> str:
    """Return the YAML of a ModelConfig. `spec` is a flow mapping."""
    return (
        "apiVersion: kagent.dev/v1alpha2\nkind: ModelConfig\n"
        f"metadata: {{namespace: team, name: {name}}}\nspec: {spec}\n"
    )


def server(spec: str, name: str = "server") -> str:
    """Return the YAML of a RemoteMCPServer. `spec` is a flow mapping."""
    return (
        "apiVersion: kagent.dev/v1alpha2\nkind: RemoteMCPServer\n"
        f"metadata: {{namespace: team, name: {name}}}\nspec: {spec}\n"
    )


def reasons_and_fields(diagnostics: list[Diagnostic]) -> list[tuple[str, str | None]]:
    """Reduce each diagnostic to its reason and field."""
    return [(diagnostic.reason.value, diagnostic.field) for diagnostic in diagnostics]
