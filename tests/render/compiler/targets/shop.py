"""A kagent 1.0 project whose specs tests can override field by field."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import yaml

Overrides = dict[str, dict[str, Any]]
"""Top-level spec fields to replace, keyed by object name. None removes a field."""

PAIR = "shop/runtime/clerk"
LOCK = f"rendered/{PAIR}/revision.lock.yaml"
IMAGE = f"registry.example.com/runtime@sha256:{'1' * 64}"
SUB_AGENT = {"subAgent": {"name": "helper", "description": "Helps.", "templateRef": {"name": "child"}}}
CLAUDE: Overrides = {"runtime": {"kagent": None, "claude": {}}, "model": {"provider": "Anthropic"}}
CODEX: Overrides = {"runtime": {"kagent": None, "codex": {}}, "model": {"openAI": {"apiFormat": "responses"}}}

_MODEL = {"provider": "OpenAI", "model": "gpt-5", "apiKeySecret": "llm", "apiKeySecretKey": "token"}
_SUBSTRATE = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://snapshots/shop"}}
_OBJECTS: dict[str, tuple[str, dict[str, Any]]] = {
    "runtime": ("Harness", {"kagent": {}, "workload": {"image": IMAGE}, "substrate": _SUBSTRATE}),
    "clerk": (
        "Agent",
        {
            "harnessRef": {"name": "runtime"},
            "template": {"ref": {"name": "root"}},
            "egressPolicyRefs": [{"name": "policy"}],
        },
    ),
    "root": ("AgentTemplate", {"modelConfig": {"name": "model"}, "systemPrompt": "Sell."}),
    "child": ("AgentTemplate", {"modelConfig": {"name": "model"}, "systemPrompt": "Help."}),
    "model": ("ModelConfig", _MODEL),
    "second": ("ModelConfig", _MODEL),
    "orders": ("RemoteMCPServer", {"description": "Orders.", "url": "https://orders.example.com/mcp"}),
    "policy": ("EgressPolicy", {"destinations": [{"origin": "https://parcels.example.com"}]}),
}


def binding(*tools: str, approval: bool = False) -> dict[str, Any]:
    """Return a binding of the server `orders`. Without `tools`, it grants all of them."""
    server = {"kind": "RemoteMCPServer", "name": "orders"}
    selection = {"tools": list(tools)} if tools else {}
    return {"mcp": {"server": server, **selection, "requireApproval": approval}}


def write_shop(root: Path, *layers: Overrides, target: str = "kagent/v1") -> Path:
    """Write one file per object, applying `layers` in order. The name `config` stands for RenderConfig."""

    def spec(name: str, fields: dict[str, Any]) -> dict[str, Any]:
        for layer in layers:
            fields = fields | layer.get(name, {})
        return {field: value for field, value in fields.items() if value is not None}

    config = {
        "apiVersion": "render.kagent.dev/v1alpha1",
        "kind": "RenderConfig",
        "spec": spec("config", {"target": target}),
    }
    (root / "kagent-render.yaml").write_text(yaml.safe_dump(config))
    for name, (kind, fields) in _OBJECTS.items():
        manifest = {
            "apiVersion": "api.kagent.dev/v1alpha3",
            "kind": kind,
            "metadata": {"namespace": "shop", "name": name},
            "spec": spec(name, fields),
        }
        (root / f"{name}.yaml").write_text(yaml.safe_dump(manifest))
    if "child" not in repr(layers):  # A template that nothing uses gets a warning.
        (root / "child.yaml").unlink()
    return root
