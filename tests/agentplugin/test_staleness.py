from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.agentplugin.lock import AgentLock, LockedImageVolumes, find_agent_causes
from kagent_render.api.hub import IMAGE_VOLUMES_ANNOTATION
from kagent_render.formats.json import json_digest, text_digest
from kagent_render.lock.inputs import field_digests
from kagent_render.lock.model import LockSchema
from tests.agentplugin.locks import AGENT_SPEC, MANIFEST, PLUGIN_SPEC, full_lock, image, plugin

START = full_lock()
Change = Callable[[AgentLock], AgentLock]


def replace(**changes: Any) -> Change:
    return lambda lock: dataclasses.replace(lock, **changes)


def spec(content: dict[str, Any]) -> dict[str, Any]:
    return {"spec_digest": json_digest(content), "fields": field_digests(content)}


def edit_agent(**changes: Any) -> Change:
    return lambda lock: dataclasses.replace(lock, agent=dataclasses.replace(lock.agent, **changes))


def edit_plugin(name: str, /, **changes: Any) -> Change:
    return lambda lock: dataclasses.replace(
        lock,
        plugins=tuple(
            dataclasses.replace(entry, **changes) if entry.name == name else entry for entry in lock.plugins
        ),
    )


def combine(*changes: Change) -> Change:
    def change(lock: AgentLock) -> AgentLock:
        for one in changes:
            lock = one(lock)
        return lock

    return change


def volumes(decided_by: str, kube_version: str | None, supported: bool = False) -> Change:
    return replace(image_volumes=LockedImageVolumes(supported, decided_by, kube_version))


EDITED = {**PLUGIN_SPEC, "image": "registry.example.com/p:v2"}
RESOLVED = dataclasses.replace(image("pubsub", MANIFEST), digest=json_digest("other"))
DATA = replace(config={"managed.env": text_digest("x")}, config_hash="1")
PULL_FAILED = edit_plugin("pubsub", phase="Degraded", reason="ImagePullFailed", image=None)
ANNOTATION = ("metadata", "annotations", IMAGE_VOLUMES_ANNOTATION)

AGENT, PUBSUB = ("PlatformAgent", "platform-agent"), ("AgentPlugin", "pubsub")
IMAGE_FIELD = ("spec", "image")
KUBE_VERSION = ("RenderConfig", "kagent-render", ("spec", "kubeVersion"))
NO_OBJECT = ("", "", ())
Location = tuple[str, str, tuple[str, ...]]

CAUSES: dict[str, tuple[Change, list[Location]]] = {
    "agent field": (
        combine(edit_agent(**spec({**AGENT_SPEC, "deployment": {}})), DATA),
        [(*AGENT, ("spec", "deployment"))],
    ),
    "agent apiVersion": (edit_agent(api_version="kubeagents.x-k8s.io/v1"), [(*AGENT, ("apiVersion",))]),
    "annotation edited": (
        combine(edit_agent(annotations={IMAGE_VOLUMES_ANNOTATION: "false"}), volumes("annotation", None)),
        [(*AGENT, ANNOTATION)],
    ),
    "annotation removed": (
        combine(edit_agent(annotations={}), volumes("default", None)),
        [(*AGENT, ANNOTATION)],
    ),
    "kubeVersion edited": (
        combine(
            volumes("kubeVersion", "1.34"),
            edit_plugin("pubsub", phase="Degraded", reason="ImageVolumeUnsupported"),
        ),
        [KUBE_VERSION],
    ),
    "kubeVersion removed": (volumes("default", None), [KUBE_VERSION]),
    "plugin added": (
        combine(replace(plugins=(*START.plugins, plugin("new"))), DATA),
        [("AgentPlugin", "new", ())],
    ),
    "plugin removed": (combine(replace(plugins=START.plugins[:2]), DATA), [("AgentPlugin", "my-plugin", ())]),
    "plugin renamed": (edit_plugin("pubsub", name="topics"), [(*PUBSUB, ()), ("AgentPlugin", "topics", ())]),
    "image edited": (edit_plugin("pubsub", **spec(EDITED), image=image("other")), [(*PUBSUB, IMAGE_FIELD)]),
    "plugin field added": (
        edit_plugin("pubsub", **spec({**PLUGIN_SPEC, "env": []})),
        [(*PUBSUB, ("spec", "env"))],
    ),
    "plugin apiVersion": (
        edit_plugin("pubsub", api_version="kubeagents.x-k8s.io/v1"),
        [(*PUBSUB, ("apiVersion",))],
    ),
    "tag moved": (edit_plugin("pubsub", image=RESOLVED), [(*PUBSUB, IMAGE_FIELD)]),
    "image deleted": (combine(PULL_FAILED, DATA), [(*PUBSUB, IMAGE_FIELD)]),
    "image inspected": (
        edit_plugin("stockout", image=image("stockout", MANIFEST)),
        [("AgentPlugin", "stockout", IMAGE_FIELD)],
    ),
    "image first resolved": (
        edit_plugin("my-plugin", image=image("my-plugin")),
        [("AgentPlugin", "my-plugin", IMAGE_FIELD)],
    ),
    "status changed by edit": (
        combine(PULL_FAILED, edit_plugin("pubsub", **spec(EDITED))),
        [(*PUBSUB, IMAGE_FIELD)],
    ),
    "operator version": (combine(replace(upstream="o/r@2"), DATA), [NO_OBJECT]),
    "edit and operator version": (
        combine(replace(upstream="o/r@2"), edit_agent(api_version="v")),
        [(*AGENT, ("apiVersion",)), NO_OBJECT],
    ),
    "status report": (replace(files={**START.files, "status.yaml": text_digest("other")}), [NO_OBJECT]),
    "other file": (replace(files={**START.files, "gateway.yaml": text_digest("other")}), [NO_OBJECT]),
    "schema revision": (replace(schema=LockSchema(1, 99)), [NO_OBJECT]),
    "output only": (DATA, [NO_OBJECT]),
    "list order only": (replace(plugins=START.plugins[::-1]), [NO_OBJECT]),
}


@pytest.mark.parametrize(("change", "expected"), CAUSES.values(), ids=CAUSES)
def test_stale_causes(change: Change, expected: list[Location], snapshot: SnapshotAssertion) -> None:
    causes = find_agent_causes(START, change(START))
    assert [(cause.kind, cause.name, cause.field) for cause in causes] == expected
    assert "; ".join(cause.message for cause in causes) == snapshot
