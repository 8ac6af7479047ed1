"""Build and decode manifests for the validation tests."""

from __future__ import annotations

import textwrap
from typing import TYPE_CHECKING, Any
from unittest import mock

from kagent_render.common.formats.document import Document
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.manifests.decoding import decode_document, decode_documents
from tests.sample_manifests import build_manifest

if TYPE_CHECKING:
    from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
    from kagent_render.manifests.index import ObjectIndex


DIGEST = "sha256:" + "0" * 64
COMMIT = "a" * 40


class NullLocator:
    """A locator for documents that have no source text."""

    def locate(self, field: FieldPath) -> tuple[int, int]:
        return 1, 1

    def locate_literal(self, field: FieldPath) -> tuple[int, int] | None:
        return None


def documents(text: str, path: str = "agents.yaml") -> list[Document]:
    """Parse indented YAML text."""
    read = read_yaml(textwrap.dedent(text).encode())
    return [Document(path, item.value, item.locator) for item in read]


def decode_text(text: str) -> tuple[ObjectIndex, list[Diagnostic]]:
    return decode_documents(documents(text))


def decode_value(value: dict[str, Any]) -> tuple[ObjectIndex, list[Diagnostic]]:
    """Decode one manifest. Its errors stay errors although no agent uses it."""
    decoded = decode_document(Document("value.yaml", value, NullLocator()))
    with mock.patch("kagent_render.manifests.decoding.decode_document", return_value=decoded):
        return decode_documents([decoded.document])[0], decoded.diagnostics


def manifest(version: str, kind: str, spec: Any) -> dict[str, Any]:
    """Wrap a spec in a manifest named `team/subject`."""
    return build_manifest(f"{group_of(kind)}/{version}", kind, "subject", spec=spec)


def group_of(kind: str) -> str:
    return "kubeagents.x-k8s.io" if kind in ("AgentPlugin", "PlatformAgent") else "kagent.dev"


def yaml_manifest(version: str, kind: str, spec: str) -> str:
    """Wrap YAML text in a manifest. The spec starts on line 7."""
    head = f"apiVersion: {group_of(kind)}/{version}\nkind: {kind}\n"
    head += "metadata:\n  namespace: team\n  name: subject\nspec:\n"
    return head + textwrap.indent(textwrap.dedent(spec).strip("\n"), "  ") + "\n"
