"""Tests for building, writing, reading and comparing PlatformAgent locks."""

from __future__ import annotations

import dataclasses
import random
from collections.abc import Callable
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from kagent_render.agentplugin.component import component_files
from kagent_render.agentplugin.lock import (
    AgentLock,
    LockedImageVolumes,
    dump_agent_lock,
    find_agent_causes,
    pin_agent,
    pinned_images,
    read_agent_lock,
    seal_agent_lock,
    to_document,
)
from kagent_render.agentplugin.model import UPSTREAM, ImageVolumes
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.json import json_digest, text_digest
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.compiler.lock.io import LockProblem, LockProblemKind, compute_revision
from kagent_render.compiler.lock.io import dump_lock as dump_pair_lock
from kagent_render.manifests.hub import IMAGE_VOLUMES_ANNOTATION
from tests.render.agentplugin.builders import (
    agent_plugin,
    compiled_agent,
    platform_agent,
    plugin_image,
    ready,
    spec_digests,
)
from tests.render.agentplugin.locks import AGENT_SPEC, MANIFEST, PLUGIN_SPEC, full_lock, image, plugin
from tests.render.compiler.lock.locks import full_lock as pair_lock

LOCK = full_lock()


names = st.text(st.sampled_from("abz09-_"), min_size=1, max_size=6)
texts = st.text(st.characters(exclude_categories=["Cs"]), max_size=12)
digests = st.binary(max_size=4).map(lambda content: json_digest(content.hex()))


# Pinning

PLUGIN = agent_plugin("stockout", profile="platform", config="approvals: {}\n")
BROKEN = agent_plugin("my-plugin")

TEXT = dump_agent_lock(full_lock())
PATH = "rendered/team/_agentplugins/platform-agent/revision.lock.yaml"


SPEC, IMAGE = "spec", ("spec", "plugins", 1, "image")


EDITS: dict[str, Any] = {
    "append character": lambda line: line[:-1] + "x\n",
    "delete character": lambda line: line[:-2] + "\n",
    "a comment": lambda line: line[:-1] + " # mine\n",
    "indent": lambda line: " " + line,
    "delete line": lambda line: "",
    "duplicate line": lambda line: line + line,
    "no line feed": lambda line: line[:-1],
}

START = full_lock()
Change = Callable[[AgentLock], AgentLock]


EDITED = {**PLUGIN_SPEC, "image": "registry.example.com/p:v2"}
RESOLVED = dataclasses.replace(image("pubsub", MANIFEST), digest=json_digest("other"))
ANNOTATION = ("metadata", "annotations", IMAGE_VOLUMES_ANNOTATION)

AGENT, PUBSUB = ("PlatformAgent", "platform-agent"), ("AgentPlugin", "pubsub")
IMAGE_FIELD = ("spec", "image")
KUBE_VERSION = ("RenderConfig", "kagent-render", ("spec", "kubeVersion"))
NO_OBJECT = ("", "", ())
Location = tuple[str, str, tuple[str, ...]]


@pytest.mark.parametrize(
    ("path", "keys"),
    [
        ((), ["apiVersion", "kind", "metadata", "spec"]),
        (("metadata",), ["namespace", "name"]),
        (
            ("spec",),
            [
                *("format", "summary", "upstream", "agent", "imageVolumes", "plugins", "config"),
                *("configHash", "files", "revision"),
            ],
        ),
        (("spec", "agent"), ["apiVersion", "name", "specDigest", "annotations"]),
        (("spec", "imageVolumes"), ["supported", "decidedBy", "kubeVersion"]),
        (
            ("spec", "plugins", 0),
            ["name", "apiVersion", "specDigest", "configDigest", "status"],
        ),
        (
            ("spec", "plugins", 2),
            [
                *("name", "apiVersion", "specDigest", "profile", "image", "configDigest"),
                "status",
            ],
        ),
        (("spec", "plugins", 1, "image"), ["reference", "digest", "manifest"]),
        (("spec", "plugins", 2, "image"), ["reference", "digest", "note"]),
        (
            ("spec", "plugins", 1, "image", "manifest"),
            ["name", "version", "requiresPlugins", "requiresEnv"],
        ),
        (("spec", "plugins", 0, "status"), ["phase", "reason"]),
        (("spec", "config", 0), ["key", "digest"]),
        (("spec", "files", 0), ["name", "digest"]),
    ],
)
def test_key_order(path: tuple[str | int, ...], keys: list[str]) -> None:
    found: Any = to_document(LOCK)
    for step in path:
        found = found[step]
    assert list(found) == keys


def test_lists_are_sorted_by_name_and_key() -> None:
    spec = to_document(LOCK)["spec"]
    assert [entry["name"] for entry in spec["plugins"]] == ["my-plugin", "pubsub", "stockout"]
    keys = [entry["key"] for entry in spec["config"]]
    assert keys == ["managed-config.yaml", "managed.env", "profile-default.overlay.yaml"]
    assert [entry["name"] for entry in spec["files"]] == ["configmap.yaml", "status.yaml"]
    assert spec["plugins"][1]["image"]["manifest"]["requiresPlugins"] == ["zeta", "alpha"]


def test_text_parses_to_document() -> None:
    assert yaml.safe_load(dump_agent_lock(LOCK)) == to_document(LOCK)
    assert '        version: "1.10"\n' in dump_agent_lock(LOCK)


def changed(**changes: Any) -> AgentLock:
    return dataclasses.replace(LOCK, **changes)


OTHER_REVISION = {
    "upstream": changed(upstream="x"),
    "the agent's spec": changed(agent=dataclasses.replace(LOCK.agent, spec_digest=json_digest(1))),
    "the annotation": changed(agent=dataclasses.replace(LOCK.agent, annotations={})),
    "image volumes": changed(image_volumes=LockedImageVolumes(False, "default")),
    "plugin removed": changed(plugins=LOCK.plugins[1:]),
    "an image's digest": changed(
        plugins=(plugin("pubsub", image=dataclasses.replace(image("pubsub"), digest=json_digest(1))),)
    ),
    "a status": changed(plugins=(plugin("pubsub", phase="Degraded", reason="ImagePullFailed"),)),
    "a key of the ConfigMap": changed(config={}),
    "the hash": changed(config_hash="1"),
    "a file": changed(files={}),
}


@pytest.mark.parametrize("lock", OTHER_REVISION.values(), ids=OTHER_REVISION)
def test_every_input_changes_revision(lock: AgentLock) -> None:
    assert seal_agent_lock(lock).revision != LOCK.revision


@st.composite
def locks(draw: st.DrawFn) -> AgentLock:
    plugins = [
        dataclasses.replace(
            plugin(name),
            reason=draw(texts),
            profile=draw(texts),
            image=draw(
                st.none()
                | st.builds(lambda reference, note: image(reference, note=note), names, texts)
                | st.builds(lambda reference: plugin_image(agent_plugin(reference)), names)
            ),
        )
        for name in draw(st.lists(names, unique=True, max_size=4))
    ]
    return seal_agent_lock(
        changed(
            plugins=tuple(plugins),
            config=draw(st.dictionaries(texts, digests, max_size=4)),
            image_volumes=LockedImageVolumes(draw(st.booleans()), draw(texts), draw(st.none() | texts)),
        )
    )


@given(locks())
def test_round_trip(lock: AgentLock) -> None:
    text = dump_agent_lock(lock)
    again = read_agent_lock(text.encode(), "lock.yaml")
    assert isinstance(again, AgentLock)
    assert dump_agent_lock(again) == text
    assert (again.config, again.image_volumes) == (lock.config, lock.image_volumes)
    assert {entry.name: entry for entry in again.plugins} == {entry.name: entry for entry in lock.plugins}
    assert pinned_images(again) == {
        entry.image.reference: entry.image
        for entry in sorted(lock.plugins, key=lambda entry: entry.name)
        if entry.image is not None
    }


@given(locks(), st.randoms(use_true_random=False))
def test_input_order_does_not_affect_text(lock: AgentLock, rng: random.Random) -> None:
    def shuffled(items: Any) -> Any:
        return rng.sample(list(items), len(items))

    other = dataclasses.replace(
        lock,
        plugins=tuple(shuffled(lock.plugins)),
        config=dict(shuffled(lock.config.items())),
    )
    assert dump_agent_lock(seal_agent_lock(other)) == dump_agent_lock(lock)
    assert compute_revision(to_document(other)["spec"]) == lock.revision


def test_pinned_images_are_keyed_by_reference() -> None:
    pins = pinned_images(LOCK)
    assert list(pins) == ["registry.example.com/stockout:v1", "registry.example.com/pubsub:v1"]
    assert all(found.reference == reference for reference, found in pins.items())


def pinned(kube_version: str | None = "1.35", **changes: Any) -> AgentLock:
    compiled = compiled_agent(PLUGIN, **changes)
    digests = spec_digests(compiled.agent, PLUGIN, BROKEN)
    return pin_agent(compiled, digests, kube_version, component_files(compiled))


def test_pin_records_plugin_digests() -> None:
    (found,) = pinned().plugins
    assert found.spec_digest == json_digest(PLUGIN.spec)
    assert found.config_digest == text_digest("approvals: {}\n")
    assert (found.name, found.profile, found.image) == ("stockout", "platform", plugin_image(PLUGIN))
    assert (found.phase, found.reason) == ("Ready", "Applied")


def test_pin_includes_omitted_plugins() -> None:
    degraded = ready(BROKEN, phase="Degraded", reason="InvalidPluginName")
    lock = pinned(statuses=(degraded, ready(PLUGIN)))
    found = {entry.name: (entry.phase, entry.image is None) for entry in lock.plugins}
    assert found == {"my-plugin": ("Degraded", True), "stockout": ("Ready", False)}


def test_pin_records_agent_and_config() -> None:
    lock = pinned(data={"managed.env": "a"})
    assert (lock.namespace, lock.agent.name) == ("kubeagents-system", "platform-agent")
    assert lock.config == {"managed.env": text_digest("a")}
    assert (lock.config_hash, lock.upstream) == ("0e" * 32, UPSTREAM)
    assert lock == seal_agent_lock(lock)


@pytest.mark.parametrize(
    ("annotations", "expected"),
    [
        ({}, {}),
        ({"a": "b"}, {}),
        ({IMAGE_VOLUMES_ANNOTATION: "no", "a": "b"}, {IMAGE_VOLUMES_ANNOTATION: "no"}),
        ({IMAGE_VOLUMES_ANNOTATION: ""}, {IMAGE_VOLUMES_ANNOTATION: ""}),
    ],
)
def test_pin_records_only_image_volume_annotation(
    annotations: dict[str, str], expected: dict[str, str]
) -> None:
    assert pinned(agent=platform_agent(annotations=annotations)).agent.annotations == expected


@pytest.mark.parametrize(
    ("decided_by", "kube_version", "expected"),
    [
        ("kubeVersion", "1.35", "1.35"),
        ("kubeVersion", "1.34", "1.34"),
        ("default", None, None),
        ("annotation", "1.35", None),
    ],
)
def test_pin_omits_overridden_kube_version(
    decided_by: str, kube_version: str | None, expected: str | None
) -> None:
    found = pinned(kube_version, image_volumes=ImageVolumes(True, decided_by)).image_volumes
    assert (found.decided_by, found.kube_version) == (decided_by, expected)


def test_status_message_changes_only_report_digest() -> None:
    other = pinned(statuses=(ready(PLUGIN, message="in other words", observed_generation=7),))
    files = {**pinned().files, "status.yaml": other.files["status.yaml"]}
    assert other.files != pinned().files
    assert dump_agent_lock(other) == dump_agent_lock(
        seal_agent_lock(dataclasses.replace(pinned(), files=files))
    )


LINES = TEXT.splitlines(keepends=True)


def read_problem(text: str | bytes) -> LockProblem[AgentLock]:
    found = read_agent_lock(text.encode() if isinstance(text, str) else text, PATH)
    assert isinstance(found, LockProblem)
    return found


INVALID_FILES: dict[str, tuple[str, LockProblemKind, int]] = {
    # (text, problem kind, line). The checks shared with pair locks are covered in tests/render/compiler/lock.
    "conflict": ("".join([*LINES[:6], "<<<<<<< HEAD\n", *LINES[6:]]), LockProblemKind.CONFLICT, 7),
    "duplicate key": (TEXT + "kind: x\n", LockProblemKind.NOT_YAML, len(LINES) + 1),
    "the lock of a pair": (dump_pair_lock(pair_lock()), LockProblemKind.MALFORMED, 2),
    "a newer version": (
        TEXT.replace("  format: 1\n", "  format: 2\n", 1),
        LockProblemKind.NEWER_FORMAT,
        LINES.index("  format: 1\n") + 1,
    ),
    "a digest": (
        TEXT.replace("configHash: 0e", "configHash: 1e"),
        LockProblemKind.EDITED,
        LINES.index("  revision: " + full_lock().revision + "\n") + 1,
    ),
    "a quoted value": (
        TEXT.replace("decidedBy: kubeVersion", "decidedBy: 'kubeVersion'"),
        LockProblemKind.NOT_CANONICAL,
        next(number for number, line in enumerate(LINES, 1) if "decidedBy" in line),
    ),
    "a comment": (TEXT.replace("kind: P", "# ours\nkind: P"), LockProblemKind.NOT_CANONICAL, 2),
    "extra newline": (TEXT + "\n", LockProblemKind.NOT_CANONICAL, len(LINES) + 1),
}


@pytest.mark.parametrize(("text", "kind", "line"), INVALID_FILES.values(), ids=INVALID_FILES)
def test_invalid_file_is_reported_at_its_line(text: str, kind: LockProblemKind, line: int) -> None:
    found = read_problem(text)
    reason = Reason.LOCK_CONFLICT if kind is LockProblemKind.CONFLICT else Reason.LOCK_INVALID
    assert (found.kind, found.diagnostic.reason) == (kind, reason)
    assert found.diagnostic.source is not None
    assert (found.diagnostic.source.path, found.diagnostic.source.line) == (PATH, line)
    assert found.diagnostic.hint


def drop(*path: Any) -> Any:
    def change(document: Any) -> None:
        for step in path[:-1]:
            document = document[step]
        del document[path[-1]]

    return change


def put(value: Any, *path: Any) -> Any:
    def change(document: Any) -> None:
        for step in path[:-1]:
            document = document[step]
        document[path[-1]] = value

    return change


@pytest.mark.parametrize(
    ("change", "field"),
    [
        (put("v1", "apiVersion"), "apiVersion"),
        (put("PreparedRevision", "kind"), "kind"),
        (drop("metadata", "namespace"), "metadata.namespace"),
        (put("x", "metadata", "name"), "metadata.name"),
        (put(0, SPEC, "format"), "spec.format"),
        (put(1, SPEC, "upstream"), "spec.upstream"),
        (put("../x", SPEC, "agent", "name"), "spec.agent.name"),
        (put({"a": 1}, SPEC, "agent", "annotations"), "spec.agent.annotations.a"),
        (put("yes", SPEC, "imageVolumes", "supported"), "spec.imageVolumes.supported"),
        (put(1.35, SPEC, "imageVolumes", "kubeVersion"), "spec.imageVolumes.kubeVersion"),
        (drop(SPEC, "plugins"), "spec.plugins"),
        (put("x", SPEC, "plugins", 0), "spec.plugins[0]"),
        (drop(SPEC, "plugins", 0, "name"), "spec.plugins[0].name"),
        (put(None, SPEC, "plugins", 0, "profile"), "spec.plugins[0].profile"),
        (drop(SPEC, "plugins", 0, "configDigest"), "spec.plugins[0].configDigest"),
        (drop(SPEC, "plugins", 0, "status", "phase"), "spec.plugins[0].status.phase"),
        (drop(SPEC, "plugins", 0, "status", "reason"), "spec.plugins[0].status.reason"),
        (drop(*IMAGE, "digest"), "spec.plugins[1].image.digest"),
        (put(1, *IMAGE, "note"), "spec.plugins[1].image.note"),
        (drop(*IMAGE, "manifest", "name"), "spec.plugins[1].image.manifest.name"),
        (put(1, *IMAGE, "manifest", "version"), "spec.plugins[1].image.manifest.version"),
        (put("a", *IMAGE, "manifest", "requiresEnv"), "spec.plugins[1].image.manifest.requiresEnv"),
        (put({}, SPEC, "config"), "spec.config"),
        (drop(SPEC, "config", 0, "digest"), "spec.config[0].digest"),
        (drop(SPEC, "configHash"), "spec.configHash"),
        (put(2**60, SPEC, "later"), "spec.later"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_schema_violation(change: Any, field: str, snapshot: SnapshotAssertion) -> None:
    document = to_document(full_lock())
    change(document)
    found = read_problem(dump_yaml(document))
    assert (found.kind, found.diagnostic.field) == (LockProblemKind.MALFORMED, field)
    assert found.diagnostic.message == snapshot


def leaf_paths(document: Any) -> Any:
    """Yield the path of every scalar, except version and revision fields."""
    items = document.items() if isinstance(document, dict) else enumerate(document)
    for key, item in items:
        if isinstance(item, dict | list):
            yield from ((key, *path) for path in leaf_paths(item))
        elif key not in ("version", "revision"):
            yield (key,)


def assert_value_edit_is_detected(path: tuple[Any, ...]) -> None:
    document: Any = to_document(full_lock())
    found = document["spec"]
    for step in path[:-1]:
        found = found[step]
    found[path[-1]] = not found[path[-1]] if isinstance(found[path[-1]], bool) else f"{found[path[-1]]}x"
    if path == ("agent", "name"):
        document["metadata"]["name"] += "x"
    edited = read_problem(dump_yaml(document))
    assert (edited.kind, edited.diagnostic.field) == (LockProblemKind.EDITED, "spec.revision")
    assert edited.diagnostic.object is not None
    assert (edited.diagnostic.object.kind, edited.lock is not None) == ("PreparedPlatformAgent", True)


@given(st.integers(0, len(TEXT) - 1), st.sampled_from(" #:-\"'\n0a[{&*!\t"))
def test_any_character_edit_is_detected(index: int, character: str) -> None:
    text = TEXT[:index] + character + TEXT[index + 1 :]
    if text != TEXT:
        read_problem(text)


def extended(**changes: Any) -> str:
    document = to_document(full_lock())
    document["spec"].update(changes)
    document["spec"]["revision"] = compute_revision(document["spec"])
    return dump_yaml(document)


def test_unknown_field_in_current_schema_is_rejected() -> None:
    assert read_problem(extended(later=True)).kind is LockProblemKind.NOT_CANONICAL


def replace(**changes: Any) -> Change:
    return lambda lock: dataclasses.replace(lock, **changes)


def spec(content: dict[str, Any]) -> dict[str, Any]:
    return {"spec_digest": json_digest(content)}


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


DATA = replace(config={"managed.env": text_digest("x")}, config_hash="1")
PULL_FAILED = edit_plugin("pubsub", phase="Degraded", reason="ImagePullFailed", image=None)

CAUSES: dict[str, tuple[Change, list[Location]]] = {
    "agent field": (
        combine(edit_agent(**spec({**AGENT_SPEC, "deployment": {}})), DATA),
        [(*AGENT, ("spec",))],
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
    "plugin field added": (
        edit_plugin("pubsub", **spec({**PLUGIN_SPEC, "env": []})),
        [(*PUBSUB, ("spec",))],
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
        [(*PUBSUB, ("spec",))],
    ),
    "operator version": (combine(replace(upstream="o/r@2"), DATA), [NO_OBJECT]),
    "edit and operator version": (
        combine(replace(upstream="o/r@2"), edit_agent(api_version="v")),
        [(*AGENT, ("apiVersion",)), NO_OBJECT],
    ),
    "status report": (replace(files={**START.files, "status.yaml": text_digest("other")}), [NO_OBJECT]),
    "other file": (replace(files={**START.files, "gateway.yaml": text_digest("other")}), [NO_OBJECT]),
    "output only": (DATA, [NO_OBJECT]),
    "list order only": (replace(plugins=START.plugins[::-1]), [NO_OBJECT]),
}


@pytest.mark.parametrize(("change", "expected"), CAUSES.values(), ids=CAUSES)
def test_stale_causes(change: Change, expected: list[Location], snapshot: SnapshotAssertion) -> None:
    causes = find_agent_causes(START, change(START))
    assert [(cause.kind, cause.name, cause.field) for cause in causes] == expected
    assert "; ".join(cause.message for cause in causes) == snapshot
