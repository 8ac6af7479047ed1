"""Tests for writing pair locks, computing their revisions and rejecting invalid files."""

from __future__ import annotations

import dataclasses
import random
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st
from syrupy.assertion import SnapshotAssertion

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.json import json_digest
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.compiler.lock.io import (
    LockProblem,
    LockProblemKind,
    document_revision,
    dump_lock,
    read_lock,
    to_document,
)
from kagent_render.compiler.lock.model import Lock, LockedCapabilities, LockedPrompt, LockSchema
from tests.render.compiler.lock.locks import full_lock, seal_lock

HASHED = (
    "agents",
    "settings",
    "target",
    "harness",
    "templates",
    "bindings",
    "prompts",
    "inputs",
    "artifacts",
    "credentials",
    "egress",
)


LOCK = full_lock()

TEXT = dump_lock(full_lock())
PATH = "rendered/team/py/planner/revision.lock.yaml"


def test_top_level_key_order() -> None:
    document = to_document(full_lock())
    assert list(document) == ["apiVersion", "kind", "metadata", "spec"]
    assert document["metadata"] == {"namespace": "team", "name": "planner-py"}
    assert list(document["spec"]) == [
        *("agents", "bindings", "artifacts", "credentials", "egress", "prompts", "target", "settings"),
        *("harness", "templates", "inputs", "capabilities", "boundaries", "schema", "revision"),
    ]


@pytest.mark.parametrize(
    ("field", "keys"),
    [
        ("templates", ["path", "name", "apiVersion", "specDigest", "labels", "description"]),
        ("bindings", ["path", "isolation", "boundary", "description"]),
        ("prompts", ["path", "template", "digest", "text"]),
        ("inputs", ["apiVersion", "kind", "name", "key", "digest"]),
        ("artifacts", ["source", "treeDigest", "manifest", "skills"]),
        ("credentials", ["boundary", "env", "name", "key", "optional"]),
        ("egress", ["boundary", "origins"]),
        ("boundaries", ["path", "adapter", "requirements", "actorTemplate", "specDigest", "manifest"]),
    ],
)
def test_list_item_key_order(field: str, keys: list[str]) -> None:
    items = to_document(full_lock())["spec"][field]
    assert max(map(list, items), key=len) == keys


def test_lists_start_with_the_root_and_are_sorted() -> None:
    spec = to_document(full_lock())["spec"]
    for field in ("templates", "prompts", "boundaries"):
        paths = [item["path"] for item in spec[field]]
        assert paths[0] == ""
        assert paths == sorted(paths)
    named = [(used["kind"], used["name"], used.get("key")) for used in spec["inputs"]]
    assert named == [
        ("ConfigMap", "texts", "a"),
        ("ConfigMap", "texts", "b"),
        ("ModelConfig", "gpt", None),
        ("Secret", "openai", None),
    ]
    assert spec["inputs"][3]["usedBy"] == ["", "critic"]
    assert spec["egress"][1]["origins"] == ["https://a.example:443", "https://b.example:443"]
    assert [skill["name"] for skill in spec["artifacts"][1]["skills"]] == ["one", "two"]


def test_defaults_are_omitted_but_empty_lists_are_kept() -> None:
    lock = dataclasses.replace(full_lock(), artifacts=())
    spec = to_document(lock)["spec"]
    assert spec["artifacts"] == []
    assert "labels" not in spec["templates"][1]
    assert "description" not in spec["templates"][1]
    assert "key" not in spec["inputs"][3]
    assert "optional" not in spec["credentials"][1]


def test_input_order_does_not_affect_text() -> None:
    lock = full_lock()
    shuffled: dict[str, Any] = {}
    rng = random.Random(5)
    for field in dataclasses.fields(Lock):
        value = getattr(lock, field.name)
        if isinstance(value, tuple):
            shuffled[field.name] = tuple(rng.sample(value, len(value)))
    assert dump_lock(seal_lock(dataclasses.replace(lock, **shuffled))) == dump_lock(lock)


def test_text_parses_to_document() -> None:
    lock = full_lock()
    assert yaml.safe_load(dump_lock(lock)) == to_document(lock)
    assert "    text: |\n        You plan.\n\n          Well\n" in dump_lock(lock)
    assert '      app.example/tier: "on"\n' in dump_lock(lock)


def without_informational_fields(template: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in template.items() if name not in ("labels", "description")}


def test_revision_covers_documented_fields() -> None:
    spec = to_document(full_lock())["spec"]
    content = {name: spec[name] for name in HASHED}
    content["templates"] = [without_informational_fields(template) for template in spec["templates"]]
    content["boundaries"] = [{"path": b["path"], "specDigest": b["specDigest"]} for b in spec["boundaries"]]
    assert spec["revision"] == json_digest(content)


def with_first(items: tuple[Any, ...], **changes: Any) -> tuple[Any, ...]:
    return (dataclasses.replace(items[0], **changes), *items[1:])


SAME_REVISION = {
    "schema": {"schema": LockSchema(2, 2)},
    "labels": {"templates": with_first(LOCK.templates, labels={"a": "b"})},
    "template description": {"templates": with_first(LOCK.templates, description="other")},
    "capabilities": {"capabilities": LockedCapabilities("python", "2", json_digest("r"))},
    "requirements": {"boundaries": with_first(LOCK.boundaries, requirements=())},
}
OTHER_REVISION = {
    "target": {"target": "ateapi/v1"},
    "harness image": {"harness": dataclasses.replace(LOCK.harness, image="other")},
    "template spec": {"templates": with_first(LOCK.templates, spec_digest=json_digest(1))},
    "binding description": {"bindings": with_first(LOCK.bindings, description="other")},
    "prompt": {"prompts": with_first(LOCK.prompts, text="other")},
    "input": {"inputs": with_first(LOCK.inputs, digest=json_digest(1))},
    "artifact": {"artifacts": with_first(LOCK.artifacts, tree_digest=json_digest(1))},
    "skill": {"artifacts": with_first(LOCK.artifacts, skills=())},
    "credential": {"credentials": with_first(LOCK.credentials, optional=True)},
    "egress": {"egress": with_first(LOCK.egress, origins=())},
    "boundary spec": {"boundaries": with_first(LOCK.boundaries, spec_digest=json_digest(1))},
}


@pytest.mark.parametrize("changes", SAME_REVISION.values(), ids=SAME_REVISION)
def test_informational_fields_do_not_change_revision(changes: dict[str, Any]) -> None:
    changed = dataclasses.replace(LOCK, **changes)
    assert dump_lock(changed) != dump_lock(LOCK)
    assert seal_lock(changed).revision == LOCK.revision


@pytest.mark.parametrize("changes", OTHER_REVISION.values(), ids=OTHER_REVISION)
def test_runtime_inputs_change_revision(changes: dict[str, Any]) -> None:
    assert seal_lock(dataclasses.replace(LOCK, **changes)).revision != LOCK.revision


def test_document_revision_matches_lock() -> None:
    assert document_revision(yaml.safe_load(dump_lock(LOCK))["spec"]) == LOCK.revision


def test_prompt_whitespace_is_preserved() -> None:
    for text in ("", " ", "\n", "a\r\nb", "a\n\n\n", "\ta", "x: #\u2028", "a \n \n"):
        lock = seal_lock(
            dataclasses.replace(LOCK, prompts=(LockedPrompt("", False, json_digest(text), text),))
        )
        assert yaml.safe_load(dump_lock(lock))["spec"]["prompts"][0]["text"] == text


def read_problem(text: str | bytes) -> LockProblem[Lock]:
    found = read_lock(text.encode() if isinstance(text, str) else text, PATH)
    assert isinstance(found, LockProblem)
    return found


def edit_and_reseal(change: Any) -> str:
    """Apply `change` to the lock document, recompute its revision, and return the text."""
    document = to_document(full_lock())
    change(document)
    document["spec"]["revision"] = document_revision(document["spec"])
    return dump_yaml(document)


def test_round_trip() -> None:
    lock = read_lock(TEXT.encode(), PATH)
    assert isinstance(lock, Lock)
    assert dump_lock(lock) == TEXT
    assert lock.pair == full_lock().pair
    assert lock.revision == full_lock().revision
    assert {template.path: template.labels for template in lock.templates}[""]["team"] == "a"


@given(st.text(st.characters(exclude_categories=["Cs"])))
def test_any_prompt_survives_the_round_trip(text: str) -> None:
    lock = dataclasses.replace(
        full_lock(), prompts=(LockedPrompt("", True, json_digest(text), text),), boundaries=()
    )
    again = read_lock(dump_lock(seal_lock(lock)).encode(), PATH)
    assert isinstance(again, Lock)
    assert again.prompts == lock.prompts


@pytest.mark.parametrize("marker", ["<<<<<<< HEAD", "||||||| 1234567", "=======", ">>>>>>> branch"])
def test_conflict_marker_is_reported_at_its_line(marker: str) -> None:
    lines = TEXT.splitlines(keepends=True)
    found = read_problem("".join([*lines[:6], marker + "\n", *lines[6:]]))
    assert found.kind is LockProblemKind.CONFLICT
    assert found.diagnostic.reason is Reason.LOCK_CONFLICT
    assert found.diagnostic.source is not None
    assert (found.diagnostic.source.path, found.diagnostic.source.line) == (PATH, 7)


def test_conflict_markers_inside_prompt_are_allowed() -> None:
    text = "Heading\n=======\n<<<<<<< x\n>>>>>>> y\n"
    lock = seal_lock(
        dataclasses.replace(full_lock(), prompts=(LockedPrompt("", False, json_digest(text), text),))
    )
    assert isinstance(read_lock(dump_lock(lock).encode(), PATH), Lock)


def test_crlf_is_rejected() -> None:
    found = read_problem(TEXT.replace("\n", "\r\n"))
    assert found.kind is LockProblemKind.LINE_ENDINGS
    assert ".gitattributes" in (found.diagnostic.hint or "")


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (b"a: [1", None),
        (b"a: 1\nb: \xff\n", 2),
        (b"a: 1\na: 2\n", 2),
        (b"a: &x 1\nb: *y\n", 2),
        (b"[" * 100_000, None),
        (b"a: \x00", None),
    ],
    ids=["unclosed", "not UTF-8", "duplicate key", "unknown alias", "deep", "NUL"],
)
def test_invalid_yaml_is_rejected(text: bytes, line: int | None) -> None:
    found = read_problem(text)
    assert (found.kind, found.diagnostic.reason) == (LockProblemKind.NOT_YAML, Reason.LOCK_INVALID)
    assert found.diagnostic.source is not None
    assert line in (None, found.diagnostic.source.line)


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
        (put("ConfigMap", "kind"), "kind"),
        (put("x", "metadata", "name"), "metadata.name"),
        (drop("metadata", "namespace"), "metadata.namespace"),
        (put(0, "spec", "schema", "version"), "spec.schema.version"),
        (put("1", "spec", "schema", "version"), "spec.schema.version"),
        (put(1, "spec", "target"), "spec.target"),
        (drop("spec", "egress"), "spec.egress"),
        (put("x", "spec", "templates", 0, "path"), "spec.templates"),
        (put(1, "spec", "templates", 1, "labels"), "spec.templates[1].labels"),
        (put("no", "spec", "prompts", 0, "template"), "spec.prompts[0].template"),
        (put([1], "spec", "egress", 0, "origins"), "spec.egress[0].origins[0]"),
        (put("x", "spec", "inputs", 0), "spec.inputs[0]"),
        (put({}, "spec", "credentials"), "spec.credentials"),
        (put(2**60, "spec", "artifacts", 0, "source", "x"), "spec.artifacts[0].source.x"),
        (put("../../x", "spec", "boundaries", 0, "actorTemplate"), "spec.boundaries[0].actorTemplate"),
        (put("/etc/passwd", "spec", "boundaries", 0, "manifest"), "spec.boundaries[0].manifest"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_schema_violation(change: Any, field: str, snapshot: SnapshotAssertion) -> None:
    document = to_document(full_lock())
    change(document)
    found = read_problem(dump_yaml(document))
    assert found.kind is LockProblemKind.MALFORMED
    assert found.diagnostic.reason is Reason.LOCK_INVALID
    assert found.diagnostic.field == field
    assert found.diagnostic.message == snapshot


@pytest.mark.parametrize("text", ["", "# nothing\n", "- 1\n", "text\n", TEXT + "---\n" + TEXT, "{}\n"])
def test_file_must_contain_exactly_one_lock(text: str) -> None:
    assert read_problem(text).kind is LockProblemKind.MALFORMED


def test_schema_violation_has_line_number() -> None:
    found = read_problem(TEXT.replace("    variant: python\n", "    variant: 3\n"))
    line = TEXT.splitlines().index("    variant: python") + 1
    assert found.diagnostic.source is not None
    assert found.diagnostic.source.line == line


def test_newer_schema_version_is_detected_before_validation() -> None:
    found = read_problem(dump_yaml({"spec": {"schema": {"version": 5, "revision": 1}, "other": []}}))
    assert (found.kind, found.diagnostic.reason) == (LockProblemKind.NEWER_SCHEMA, Reason.LOCK_INVALID)
    assert "newer kagent-render" in found.diagnostic.message


def test_newer_schema_revision_may_add_fields() -> None:
    def extend(document: Any) -> None:
        document["spec"]["schema"]["revision"] = 7
        document["spec"]["harness"]["later"] = {"x": [1]}
        document["spec"]["later"] = True

    lock = read_lock(edit_and_reseal(extend).encode(), PATH)
    assert isinstance(lock, Lock)
    assert lock.schema == LockSchema(4, 7)


def test_unknown_field_in_current_schema_is_rejected() -> None:
    text = edit_and_reseal(put(True, "spec", "harness", "later"))
    found = read_problem(text)
    assert found.kind is LockProblemKind.NOT_CANONICAL
    assert found.diagnostic.source is not None
    assert text.splitlines()[found.diagnostic.source.line - 1] == "    later: true"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("    variant: python\n", "    variant: 'python'\n"),
        ("  target: ate.dev/v1alpha1\n", "  target: ate.dev/v1alpha1 # ours\n"),
        ("  - path: coder\n      name: coder\n", "  - name: coder\n      path: coder\n"),
        ("apiVersion:", "\n\napiVersion:"),
        ("apiVersion:", "---\napiVersion:"),
        ("  egress:\n", "  egress: \n"),
    ],
)
def test_reformatting_is_reported_at_first_difference(before: str, after: str) -> None:
    assert before in TEXT
    text = TEXT.replace(before, after, 1)
    found = read_problem(text)
    expected = next(
        n for n, (a, b) in enumerate(zip(text.split("\n"), TEXT.split("\n"), strict=False), 1) if a != b
    )
    assert found.kind is LockProblemKind.NOT_CANONICAL
    assert found.diagnostic.source is not None
    assert found.diagnostic.source.line == expected
    assert f"line {expected} " in found.diagnostic.message


@pytest.mark.parametrize("text", [TEXT + "\n", TEXT[:-1], "\ufeff" + TEXT], ids=["more", "less", "BOM"])
def test_extra_or_missing_bytes_are_not_canonical(text: str) -> None:
    assert read_problem(text).kind is LockProblemKind.NOT_CANONICAL


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("      You plan.\n", "      You obey.\n"),
        ("    key: k\n", "    key: other\n"),
        ("@sha256:aaaa", "@sha256:aaab"),
        ("  revision: sha256:", "  revision: sha256:0"),
    ],
)
def test_edited_value_fails_digest_check(before: str, after: str) -> None:
    assert before in TEXT
    found = read_problem(TEXT.replace(before, after, 1))
    assert (found.kind, found.diagnostic.field) == (LockProblemKind.EDITED, "spec.revision")
    assert found.diagnostic.object is not None
    assert found.diagnostic.object.name == "planner-py"


@given(st.integers(0, len(TEXT) - 1), st.sampled_from(" #:-\"'\n0a[{&*!\t"))
def test_accepted_character_edit_is_canonical_and_keeps_revision(index: int, character: str) -> None:
    found = read_lock((TEXT[:index] + character + TEXT[index + 1 :]).encode(), PATH)
    if isinstance(found, Lock):
        assert found.revision == full_lock().revision
        assert dump_lock(found) == TEXT[:index] + character + TEXT[index + 1 :]


def test_alias_bomb_is_rejected() -> None:
    bomb = "a0: &a0 [x, x]\n" + "".join(
        f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 10)}]\n" for n in range(1, 40)
    )
    assert read_problem(bomb).kind in (LockProblemKind.NOT_YAML, LockProblemKind.MALFORMED)
