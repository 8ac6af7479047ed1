"""Edits that must not change the rendered output."""

from __future__ import annotations

import copy
import json
from typing import TYPE_CHECKING, Any, Final

from tests.properties import manifests as make
from tests.properties.repositories import CONFIG, one_file_each, to_yaml
from tests.sample_manifests import build_manifest

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from tests.properties.manifests import Manifest

    Edit = Callable[[list[Manifest]], Mapping[str, bytes]]


def in_every_text(change: Callable[[bytes], bytes]) -> Edit:
    """Return an edit that applies `change` to the text of every file."""
    return lambda manifests: {path: change(text) for path, text in one_file_each(manifests).items()}


def in_every_manifest(change: Callable[[Manifest], Any]) -> Edit:
    """Return an edit that lets `change` modify every manifest in place."""

    def edit(manifests: list[Manifest]) -> Mapping[str, bytes]:
        edited = copy.deepcopy(manifests)
        for manifest in edited:
            change(manifest)
        return one_file_each(edited)

    return edit


def add_manifests(*added: Manifest, path: str | None = None) -> Edit:
    """Return an edit that adds manifests to the file `path`, by default to the first file."""

    def edit(manifests: list[Manifest]) -> Mapping[str, bytes]:
        files = one_file_each(manifests)
        if path is None:
            first = next(iter(files))
            return {**files, first: to_yaml(added) + b"---\n" + files[first]}
        return {**files, path: to_yaml(added)}

    return edit


def reverse_keys(value: Any) -> Any:
    """Reverse the key order of every nested mapping."""
    if isinstance(value, dict):
        return {key: reverse_keys(value[key]) for key in reversed(value)}
    return [reverse_keys(item) for item in value] if isinstance(value, list) else value


def write_defaults(manifest: Manifest) -> None:
    """Set the defaults that an API server would set."""
    spec = manifest.get("spec") or {}
    match manifest["kind"]:
        case "ModelConfig":
            spec.setdefault("provider", "OpenAI")
            for block, fields in make.DEFAULTS.items():
                if block in spec:
                    for name, value in fields:
                        spec[block].setdefault(name, value)
        case "RemoteMCPServer":
            for name, value in (
                ("protocol", "STREAMABLE_HTTP"),
                ("timeout", "30s"),
                ("terminateOnClose", True),
            ):
                spec.setdefault(name, value)
        case "AgentTemplate":
            for tool in spec["tools"]:
                if "agent" in tool:
                    tool["agent"].setdefault("isolation", "Shared")


def write_nulls(manifest: Manifest) -> None:
    """Set missing optional fields to null."""
    optional = {
        "AgentTemplate": ["description", "skills", "plugins"],
        "Harness": ["env"],
        "ModelConfig": ["defaultHeaders", "tls"],
        "RemoteMCPServer": ["headersFrom", "tls"],
    }
    for name in optional.get(manifest["kind"], ()):
        manifest["spec"].setdefault(name, None)


def annotate(manifest: Manifest) -> None:
    """Add an unrelated annotation."""
    manifest["metadata"].setdefault("annotations", {})["example.com/owner"] = "someone"


def _as_json(manifests: list[Manifest]) -> dict[str, bytes]:
    return {
        path: json.dumps(manifest, indent=1).encode()
        for path, manifest in zip(one_file_each(manifests), manifests, strict=True)
    }


def _as_lists(manifests: list[Manifest]) -> dict[str, bytes]:
    return {"all.yaml": to_yaml([{"apiVersion": "v1", "kind": "List", "items": manifests}])}


_UNUSED: Final = [
    make.model("OpenAI", "unused"),
    *make.to_kagent_v1([make.server("unused")]),
    build_manifest("v1", "ConfigMap", "unused", data={"prompt": "unused"}),
    build_manifest("apps/v1", "Deployment", "unused", spec={"replicas": 1}),
    make.model("OpenAI", "model", "elsewhere"),
]

EDITS: Final[dict[str, Edit]] = {
    "a comment at the top": in_every_text(lambda text: b"# changed\n" + text),
    "comments and blank lines everywhere": in_every_text(
        lambda text: text.replace(b"\nspec:", b" \n\n# why\n\nspec: # more\n").replace(b"\nkind", b"\n\nkind")
    ),
    "document marks": in_every_text(lambda text: b"---\n" + text + b"...\n---\n# nothing\n"),
    "a byte order mark": in_every_text(lambda text: b"\xef\xbb\xbf" + text),
    "CRLF line endings": in_every_text(lambda text: text.replace(b"\n", b"\r\n")),
    "JSON in place of YAML": _as_json,
    "a single List": _as_lists,
    "keys in another order": lambda manifests: one_file_each(
        [reverse_keys(manifest) for manifest in manifests]
    ),
    "defaults written out": in_every_manifest(write_defaults),
    "nulls written out": in_every_manifest(write_nulls),
    "annotations": in_every_manifest(annotate),
    "unused objects in the same file": add_manifests(*_UNUSED),
    "unused objects in another file": add_manifests(*_UNUSED, path="another/file.yml"),
    "a Helm template": lambda manifests: {
        **one_file_each(manifests),
        "chart/templates/one.yaml": b"{{- if .Values.on }}\nkind: Secret\n{{- end }}\n",
    },
}

EXPLICIT_CONFIG: Final[dict[str, Any]] = copy.deepcopy(CONFIG)
"""The configuration with every default written out."""

EXPLICIT_CONFIG["spec"] |= {
    "sources": ["**/*.yaml", "**/*.yml", "**/*.json"],
    "output": "rendered",
    "controller": {"name": "kagent-controller", "namespace": "kagent"},
    "subAgents": {"url": "http://kagent-apply.kagent:8085"},
}
