"""A sample pair lock."""

from __future__ import annotations

import copy
from typing import Any

from kagent_render.agentplugin.lock import document_revision as platform_revision
from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.formats.json import json_digest
from kagent_render.compiler.lock.io import document_revision, seal_with_document
from kagent_render.compiler.lock.model import (
    Lock,
    LockedAdapter,
    LockedArtifact,
    LockedBinding,
    LockedBoundary,
    LockedCapabilities,
    LockedCredential,
    LockedEgress,
    LockedHarness,
    LockedInput,
    LockedMember,
    LockedModel,
    LockedPluginManifest,
    LockedPrompt,
    LockedServer,
    LockedSkill,
    LockedTemplate,
)
from kagent_render.manifests.paths import manifest_path

HARNESS_SPEC = {"python": {}, "env": [{"name": "A", "value": "1"}]}
TEMPLATE_SPEC = {"modelConfig": {"name": "gpt"}, "systemPrompt": "You plan.\n"}


def seal_lock(lock: Lock) -> Lock:
    """Return a copy of the lock with `revision` set to the digest of its contents."""
    return seal_with_document(lock)[0]


def to_version_1(document: Any) -> Any:
    """Return the lock of an agent or PlatformAgent as the first version of the format had it."""
    spec = {"schema": {}, "revision": "", **copy.deepcopy(document["spec"])}
    spec["schema"] = {"version": 1, "revision": 1}
    if spec.pop("summary", None):
        return {**document, "spec": {**spec, "revision": platform_revision({**document, "spec": spec})}}
    del spec["agents"]
    config = {"apiVersion": document["apiVersion"], "kind": "RenderConfig", "name": "kagent-render"}
    for key, value in spec.pop("settings", {}).items():
        spec["inputs"].append({**config, "key": key, "digest": json_digest(value or None)})
    for entry in (*spec["inputs"], *spec.get("pins", ())):
        entry.setdefault("usedBy", [""])
    return {**document, "spec": {**spec, "revision": document_revision(spec)}}


def full_lock() -> Lock:
    """Build a lock that uses the optional fields and has unsorted lists."""
    return seal_lock(
        Lock(
            pair=PairRef("team", "py", "planner"),
            target="ate.dev/v1alpha1",
            agents=(
                LockedMember(
                    "",
                    "planner",
                    (LockedModel("OpenAI", "gpt-5", "gpt"),),
                    (
                        LockedServer(
                            "RemoteMCPServer", "docs", "https://a.example/mcp", tools={"docs/read": "allowed"}
                        ),
                    ),
                ),
            ),
            settings={"spec.substrate.workerPool": "default"},
            harness=LockedHarness(
                api_version="kagent.dev/v1alpha2",
                name="py",
                variant="python",
                image="r.example/py@sha256:" + "a" * 64,
                spec_digest=json_digest(HARNESS_SPEC),
            ),
            templates=(
                template("critic", "critic"),
                template("", "planner", labels={"team": "a", "app.example/tier": "on"}, description="Plans"),
                template("coder", "coder"),
            ),
            bindings=(
                LockedBinding("critic", "Dedicated", "critic", "Finds faults"),
                LockedBinding("coder", "Shared", "", "Writes code"),
            ),
            prompts=(
                LockedPrompt("critic", False, json_digest("no"), "no"),
                LockedPrompt("", True, json_digest("You plan.\n\n  Well\n"), "You plan.\n\n  Well\n"),
                LockedPrompt("coder", False, json_digest(""), ""),
            ),
            inputs=(
                LockedInput("v1", "Secret", "openai", json_digest(["key"]), ("critic", "")),
                LockedInput("v1", "ConfigMap", "texts", json_digest("b"), ("",), key="b"),
                LockedInput("v1", "ConfigMap", "texts", json_digest("a"), ("",), key="a"),
                LockedInput("kagent.dev/v1alpha2", "ModelConfig", "gpt", json_digest({}), ("",)),
            ),
            artifacts=(
                LockedArtifact(
                    {"oci": "r.example/plugin@sha256:" + "b" * 64, "path": "x"},
                    json_digest("tree"),
                    (LockedSkill("two", "", json_digest("2")), LockedSkill("one", "", json_digest("1"))),
                    manifest=LockedPluginManifest("acme", "1.10"),
                ),
                LockedArtifact(
                    {"git": {"url": "https://git.example/a.git", "commit": "c" * 40}}, json_digest("t"), ()
                ),
            ),
            credentials=(
                LockedCredential("critic", "OPENAI_API_KEY", "openai", "key"),
                LockedCredential("", "TOKEN", "z", "k", optional=True),
            ),
            egress=(
                LockedEgress("critic", ("https://b.example:443", "https://a.example:443")),
                LockedEgress("", ()),
            ),
            capabilities=LockedCapabilities("python", "1", json_digest("r")),
            boundaries=(
                boundary("critic", "planner-py-critic-" + "1" * 12),
                boundary("", "planner-py-" + "0" * 12),
            ),
        )
    )


def template(
    path: str, name: str, labels: dict[str, str] | None = None, description: str = ""
) -> LockedTemplate:
    return LockedTemplate(
        path=path,
        name=name,
        api_version="kagent.dev/v1alpha2",
        spec_digest=json_digest(TEMPLATE_SPEC),
        labels=labels or {},
        description=description,
    )


def boundary(path: str, name: str) -> LockedBoundary:
    return LockedBoundary(
        path,
        LockedAdapter("python", "adk/1"),
        ("skills", "mcpInjection"),
        name,
        json_digest(name),
        manifest=manifest_path(path),
    )
