from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from kagent_render.agentplugin.lock import (
    AgentLock,
    document_revision,
    dump_agent_lock,
    read_agent_lock,
    to_document,
)
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.yaml_writer import dump_yaml
from kagent_render.lock.io import LockProblem, LockProblemKind
from kagent_render.lock.io import dump_lock as dump_pair_lock
from tests.agentplugin.locks import full_lock
from tests.lock.locks import full_lock as pair_lock

TEXT = dump_agent_lock(full_lock())
LINES = TEXT.splitlines(keepends=True)
PATH = "rendered/team/_agentplugins/platform-agent/revision.lock.yaml"


def read_problem(text: str | bytes) -> LockProblem[AgentLock]:
    found = read_agent_lock(text.encode() if isinstance(text, str) else text, PATH)
    assert isinstance(found, LockProblem)
    return found


INVALID_FILES: dict[str, tuple[str, LockProblemKind, int]] = {
    # (text, problem kind, line). The checks shared with pair locks are covered in tests/lock.
    "conflict": ("".join([*LINES[:6], "<<<<<<< HEAD\n", *LINES[6:]]), LockProblemKind.CONFLICT, 7),
    "one CR": (TEXT.replace("  revision: 1\n", "  revision: 1\r\n"), LockProblemKind.LINE_ENDINGS, 9),
    "duplicate key": (TEXT + "kind: x\n", LockProblemKind.NOT_YAML, len(LINES) + 1),
    "the lock of a pair": (dump_pair_lock(pair_lock()), LockProblemKind.MALFORMED, 2),
    "a newer version": (
        TEXT.replace("    version: 1\n", "    version: 2\n", 1),
        LockProblemKind.NEWER_SCHEMA,
        LINES.index("    version: 1\n") + 1,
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


SPEC, IMAGE = "spec", ("spec", "plugins", 1, "image")


@pytest.mark.parametrize(
    ("change", "field"),
    [
        (put("v1", "apiVersion"), "apiVersion"),
        (put("PreparedRevision", "kind"), "kind"),
        (drop("metadata", "namespace"), "metadata.namespace"),
        (put("x", "metadata", "name"), "metadata.name"),
        (put(0, SPEC, "schema", "version"), "spec.schema.version"),
        (put(1, SPEC, "upstream"), "spec.upstream"),
        (put("../x", SPEC, "agent", "name"), "spec.agent.name"),
        (put([], SPEC, "agent", "fields"), "spec.agent.fields"),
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


EDITS: dict[str, Any] = {
    "append character": lambda line: line[:-1] + "x\n",
    "delete character": lambda line: line[:-2] + "\n",
    "a comment": lambda line: line[:-1] + " # mine\n",
    "indent": lambda line: " " + line,
    "delete line": lambda line: "",
    "duplicate line": lambda line: line + line,
    "no line feed": lambda line: line[:-1],
}


@pytest.mark.parametrize("edit", EDITS.values(), ids=EDITS)
def test_any_line_edit_is_detected(edit: Any) -> None:
    for number, line in enumerate(LINES):
        read_problem("".join([*LINES[:number], edit(line), *LINES[number + 1 :]]))


def leaf_paths(document: Any) -> Any:
    """Yield the path of every scalar, except version and revision fields."""
    items = document.items() if isinstance(document, dict) else enumerate(document)
    for key, item in items:
        if isinstance(item, dict | list):
            yield from ((key, *path) for path in leaf_paths(item))
        elif key not in ("version", "revision"):
            yield (key,)


def test_any_value_edit_is_detected() -> None:
    for path in leaf_paths(to_document(full_lock())["spec"]):
        assert_value_edit_is_detected(path)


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
    document["spec"]["revision"] = document_revision(document)
    return dump_yaml(document)


def test_newer_schema_revision_may_add_fields() -> None:
    text = extended(schema={"version": 1, "revision": 7}, later=True)
    assert isinstance(read_agent_lock(text.encode(), PATH), AgentLock)


def test_unknown_field_in_current_schema_is_rejected() -> None:
    assert read_problem(extended(later=True)).kind is LockProblemKind.NOT_CANONICAL
