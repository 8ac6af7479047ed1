"""Tests for explaining the differences between two pair locks."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.formats.json import json_digest
from kagent_render.compiler.lock.model import (
    Lock,
    LockedAdapter,
    LockedArtifact,
    LockedCapabilities,
    LockedInput,
    LockedSkill,
    LockSchema,
)
from kagent_render.compiler.lock.staleness import changed_artifacts, find_causes, only_renderer_changed
from tests.render.compiler.lock.locks import HARNESS_SPEC, TEMPLATE_SPEC, full_lock

Change = Callable[[Lock], Lock]


def harness(spec: dict[str, Any] | None = None, **changes: Any) -> Change:
    def change(lock: Lock) -> Lock:
        wanted = dict(changes)
        if spec is not None:
            wanted |= {"spec_digest": json_digest(spec)}
        return dataclasses.replace(lock, harness=dataclasses.replace(lock.harness, **wanted))

    return change


def template(name: str, spec: dict[str, Any] | None = None, **changes: Any) -> Change:
    def change(lock: Lock) -> Lock:
        wanted = dict(changes)
        if spec is not None:
            wanted |= {"spec_digest": json_digest(spec)}
        return dataclasses.replace(
            lock,
            templates=tuple(
                dataclasses.replace(entry, **wanted) if entry.name == name else entry
                for entry in lock.templates
            ),
        )

    return change


def entry(kind: str, name: str, key: str | None = None, **changes: Any) -> Change:
    def change(lock: Lock) -> Lock:
        return dataclasses.replace(
            lock,
            inputs=tuple(
                dataclasses.replace(known, **(changes or {"digest": json_digest("other")}))
                if (known.kind, known.name, known.key) == (kind, name, key)
                else known
                for known in lock.inputs
            ),
        )

    return change


def add_inputs(*entries: LockedInput) -> Change:
    return lambda lock: dataclasses.replace(lock, inputs=(*lock.inputs, *entries))


def remove_input(kind: str, name: str) -> Change:
    return lambda lock: dataclasses.replace(
        lock, inputs=tuple(known for known in lock.inputs if (known.kind, known.name) != (kind, name))
    )


def replace(**changes: Any) -> Change:
    return lambda lock: dataclasses.replace(lock, **changes)


def boundaries(adapter: LockedAdapter) -> Change:
    return lambda lock: dataclasses.replace(
        lock, boundaries=tuple(dataclasses.replace(entry, adapter=adapter) for entry in lock.boundaries)
    )


START = full_lock()

CAUSES: dict[str, tuple[Change, list[tuple[str, str, tuple[str, ...]]]]] = {
    # (change, the expected (kind, name, field) of each cause)
    "a template's description": (
        template("coder", {**TEMPLATE_SPEC, "description": "Other."}, description="Other."),
        [("AgentTemplate", "coder", ("spec", "description"))],
    ),
    "an edit that the rest of the lock does not show": (
        template("coder", spec_digest=json_digest("other")),
        [("AgentTemplate", "coder", ("spec",))],
    ),
    "a template's labels": (
        template("coder", labels={"a": "b"}),
        [("AgentTemplate", "coder", ("metadata", "labels"))],
    ),
    "a template's version": (
        template("coder", api_version="kagent.dev/v1alpha3"),
        [("AgentTemplate", "coder", ("apiVersion",))],
    ),
    "the Harness's image": (
        harness({**HARNESS_SPEC, "workload": {}}, image="other"),
        [("Harness", "py", ("spec", "workload", "image"))],
    ),
    "the Harness's version": (
        harness(api_version="kagent.dev/v1alpha3"),
        [("Harness", "py", ("apiVersion",))],
    ),
    "fields that follow from the Harness's version": (
        harness({"kagent": {}, "workload": {}}, api_version="kagent.dev/v1alpha3"),
        [("Harness", "py", ("apiVersion",))],
    ),
    "a ModelConfig": (entry("ModelConfig", "gpt"), [("ModelConfig", "gpt", ("spec",))]),
    "a ModelConfig's version": (
        entry("ModelConfig", "gpt", api_version="kagent.dev/v1alpha3"),
        [("ModelConfig", "gpt", ("apiVersion",))],
    ),
    "a ModelConfig's version and spec": (
        entry("ModelConfig", "gpt", api_version="kagent.dev/v1alpha3", digest=json_digest("other")),
        [("ModelConfig", "gpt", ("apiVersion",)), ("ModelConfig", "gpt", ("spec",))],
    ),
    "a ConfigMap's key": (entry("ConfigMap", "texts", "a"), [("ConfigMap", "texts", ("data", "a"))]),
    "the keys of a Secret": (entry("Secret", "openai"), [("Secret", "openai", ())]),
    "Secret manifest removed": (remove_input("Secret", "openai"), [("Secret", "openai", ())]),
    "Secret added with its reference": (
        lambda lock: add_inputs(LockedInput("v1", "Secret", "new", json_digest("n"), ("",)))(
            template("coder", {**TEMPLATE_SPEC, "modelConfig": {"name": "b"}})(lock)
        ),
        [("AgentTemplate", "coder", ("spec",))],
    ),
    "ExternalSecret manifest added": (
        add_inputs(LockedInput("external-secrets.io/v1", "ExternalSecret", "z", json_digest("k"), ("",))),
        [("ExternalSecret", "z", ())],
    ),
    "a setting": (
        replace(settings={"spec.substrate.workerPool": "other"}),
        [("RenderConfig", "kagent-render", ("spec", "substrate", "workerPool"))],
    ),
    "the target": (replace(target="ateapi/v1"), [("RenderConfig", "kagent-render", ("spec", "target"))]),
    "input added by an edit": (
        lambda lock: add_inputs(LockedInput("v1", "ConfigMap", "new", json_digest("n"), ("",), key="k"))(
            template("coder", {**TEMPLATE_SPEC, "systemPrompt": "Other."})(lock)
        ),
        [("AgentTemplate", "coder", ("spec",))],
    ),
    "the adapter's format": (boundaries(LockedAdapter("python", "adk/2")), [("", "", ())]),
    "the capability record": (
        replace(capabilities=LockedCapabilities("python", "2", json_digest("r"))),
        [("CapabilityRecord", "python", ("spec",))],
    ),
    "another capability record": (
        replace(capabilities=LockedCapabilities("ours", "1", json_digest("r"))),
        [("CapabilityRecord", "ours", ())],
    ),
    "the schema's revision": (replace(schema=LockSchema(revision=99)), [("", "", ())]),
    "no known cause": (replace(egress=()), [("", "", ())]),
}


@pytest.mark.parametrize(("change", "expected"), CAUSES.values(), ids=CAUSES.keys())
def test_stale_causes(
    change: Change, expected: list[tuple[str, str, tuple[str, ...]]], snapshot: SnapshotAssertion
) -> None:
    causes = find_causes(START, change(START))
    assert [(cause.kind, cause.name, cause.field) for cause in causes] == expected
    assert "; ".join(cause.message for cause in causes) == snapshot


def test_template_bound_twice_is_reported_once() -> None:
    twice = dataclasses.replace(
        START, templates=(*START.templates, dataclasses.replace(START.templates[0], path="other"))
    )
    name = START.templates[0].name
    causes = find_causes(twice, template(name, {"systemPrompt": "Other."})(twice))
    assert len(causes) == 1


def test_renderer_change_is_reported_with_source_edit() -> None:
    changed = boundaries(LockedAdapter("python", "adk/2"))(entry("ModelConfig", "gpt")(START))
    assert [cause.kind for cause in find_causes(START, changed)] == ["ModelConfig", ""]


SOURCE = {"oci": "r.example/plugin@sha256:" + "b" * 64}


def artifact(tree: str, *skills: tuple[str, str, str], source: dict[str, Any] = SOURCE) -> Change:
    locked = tuple(LockedSkill(name, path, json_digest(content)) for name, path, content in skills)
    return replace(artifacts=(LockedArtifact(source, json_digest(tree), locked),))


def differing(old: Change, new: Change) -> list[tuple[str | None, str, str]]:
    return [
        (other.skill, other.expected, other.actual) for other in changed_artifacts(old(START), new(START))
    ]


WHOLE, ONE = ("tree", ("one", "", "1"), ("two", "", "2")), ("other tree", ("one", "", "1"))


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        pytest.param(WHOLE, WHOLE, [], id="the same content"),
        pytest.param(
            WHOLE,
            ("changed", ("one", "", "1"), ("two", "", "x")),
            [(None, json_digest("tree"), json_digest("changed"))],
            id="other content of the same selection",
        ),
        pytest.param(WHOLE, ONE, [], id="skill removed"),
        pytest.param(ONE, WHOLE, [], id="skill added"),
        pytest.param(
            WHOLE,
            ("t", ("one", "", "x")),
            [("one", json_digest("1"), json_digest("x"))],
            id="skill removed and another changed",
        ),
        pytest.param(
            ONE,
            ("t", ("one", "", "x"), ("two", "", "2")),
            [("one", json_digest("1"), json_digest("x"))],
            id="skill added and another changed",
        ),
        pytest.param(
            ONE,
            ("t", ("one", "elsewhere", "x")),
            [(None, json_digest("other tree"), json_digest("t"))],
            id="different binding path",
        ),
    ],
)
def test_changed_artifacts(
    old: tuple[Any, ...], new: tuple[Any, ...], expected: list[tuple[str | None, str, str]]
) -> None:
    assert differing(artifact(*old), artifact(*new)) == expected


def test_different_sources_are_not_compared() -> None:
    other = artifact("t", ("one", "", "x"), source={"oci": "r.example/plugin@sha256:" + "c" * 64})
    assert differing(artifact(*ONE), other) == []


def test_removed_secret_manifest_counts_as_source_change() -> None:
    assert not only_renderer_changed(START, remove_input("Secret", "openai")(START))
