from __future__ import annotations

from typing import Any

import pytest

from kagent_render.diagnostics.model import PairRef, PlatformAgentRef
from kagent_render.diagnostics.reasons import Reason
from kagent_render.fs import OutputEntry, OutputEntryKind
from kagent_render.output.plan import HEADER, AgentOutput, plan_output
from kagent_render.output.sync import compare_output, report_unmanaged
from tests.output.outputs import AFTER, BEFORE, MemoryOutput, plan_of

EMPTY = plan_output([])
ONE = plan_of(("a", "py", "one", "v1"))
OLD = "a/py/one/actortemplates/one-py-ffffffffffff.yaml"


def compare_with_extra(plan: Any, **extra: bytes) -> Any:
    return compare_output(plan, MemoryOutput({**plan.files, **extra}))


def test_current_directory_has_no_differences() -> None:
    comparison = compare_with_extra(BEFORE)
    assert comparison.unchanged == tuple(BEFORE.files)
    assert comparison.stale == ()
    assert report_unmanaged(comparison, "rendered") == []


def test_missing_changed_and_unchanged_files() -> None:
    files = dict(ONE.files)
    first, second, *rest = files
    del files[first]
    files[second] += b"\n"
    comparison = compare_output(ONE, MemoryOutput(files))
    assert (comparison.missing, comparison.changed) == ((first,), (second,))
    assert comparison.unchanged == tuple(rest)


def test_files_of_deleted_pairs_are_orphaned() -> None:
    comparison = compare_output(AFTER, MemoryOutput(BEFORE.files))
    gone = {path for path in BEFORE.files if path.startswith(("a/py/two/", "b/"))}
    assert set(comparison.orphaned) == gone
    assert comparison.unmanaged == ()


@pytest.mark.parametrize(
    ("plan", "path", "content"),
    [
        (ONE, OLD, b""),
        (ONE, "b/py/gone/revision.lock.yaml", b"<<<<<<<"),
        (ONE, "b/py/gone/actortemplates/gone-py-ffffffffffff.yaml", b""),
        (ONE, "b/kustomization.yaml", HEADER.encode()),
        (EMPTY, "kustomization.yaml", HEADER.encode() + b"more"),
        (EMPTY, ".gitattributes", HEADER.encode()),
    ],
)
def test_unplanned_generated_file_is_orphaned(plan: Any, path: str, content: bytes) -> None:
    assert compare_with_extra(plan, **{path: content}).orphaned == (path,)


@pytest.mark.parametrize(
    ("plan", "path"),
    [
        (ONE, "README.md"),
        (ONE, "a/py/one/notes.md"),
        (ONE, "a/py/one/actortemplates/extra.yaml"),
        (ONE, "a/py/one/actortemplates/other-py-ffffffffffff.yaml"),
        (ONE, "b/kustomization.yaml"),
        (ONE, "b/base/app/kustomization.yaml"),
        (ONE, "b/base/app/actortemplates/x.yaml"),
        (EMPTY, "kustomization.yaml"),
        (EMPTY, ".gitattributes"),
    ],
)
def test_unrecognized_file_is_unmanaged(plan: Any, path: str) -> None:
    comparison = compare_with_extra(plan, **{path: b"theirs"})
    assert (comparison.unmanaged, comparison.orphaned) == ((path,), ())
    [diagnostic] = report_unmanaged(comparison, "out")
    assert diagnostic.reason is Reason.OUTPUT_DRIFT
    assert diagnostic.source is not None
    assert diagnostic.source.path == f"out/{path}"


def test_manifests_mark_directory_as_managed_without_lock() -> None:
    files = {path: text for path, text in ONE.files.items() if not path.endswith("lock.yaml")}
    assert set(compare_output(EMPTY, MemoryOutput(files)).orphaned) == files.keys()


def test_kept_pair_is_not_compared() -> None:
    kept = PairRef("a", "py", "one")
    plan = plan_output([], [kept])
    files = {**ONE.files, **plan.files, OLD: b""}
    comparison = compare_output(plan, MemoryOutput(files))
    assert (comparison.orphaned, comparison.changed, comparison.missing) == ((), (), ())


def agent_files(content: bytes) -> dict[str, bytes]:
    names = ("configmap.yaml", "gateway.yaml", "kustomization.yaml", "revision.lock.yaml", "status.yaml")
    return dict.fromkeys(names, content)


AGENT = PlatformAgentRef("a", "ops")
COMPONENT = {f"a/_agentplugins/ops/{name}": b"c" for name in agent_files(b"")}


def test_component_is_compared_but_not_listed() -> None:
    plan = plan_output([], agents=[AgentOutput(AGENT, agent_files(b"c"))])
    assert plan.files.keys() == {*COMPONENT, ".gitattributes"}
    assert set(plan.locks) == {"a/_agentplugins/ops/revision.lock.yaml"}
    files = {**plan.files, "a/_agentplugins/ops/gateway.yaml": b"other"}
    comparison = compare_output(plan, MemoryOutput(files))
    assert (comparison.changed, comparison.orphaned) == (("a/_agentplugins/ops/gateway.yaml",), ())


def test_deleted_agent_orphans_only_generated_files() -> None:
    notes = "a/_agentplugins/ops/notes.md"
    comparison = compare_with_extra(
        ONE, **COMPONENT, **{notes: b"", "a/_agentplugins/other/kustomization.yaml": b""}
    )
    assert comparison.orphaned == tuple(sorted(COMPONENT))
    assert comparison.unmanaged == (notes, "a/_agentplugins/other/kustomization.yaml")


def test_kept_agent_is_not_compared() -> None:
    plan = plan_output([], [AGENT])
    comparison = compare_output(plan, MemoryOutput({**plan.files, **COMPONENT}))
    assert comparison.stale == ()


def test_temporary_file_is_a_leftover() -> None:
    left = "a/py/one/.revision.lock.yaml.kagent-render~"
    assert compare_with_extra(ONE, **{left: b"ha"}).leftovers == (left,)


@pytest.mark.parametrize(
    ("path", "kind"),
    [
        ("a", OutputEntryKind.OTHER),
        ("a", OutputEntryKind.FILE),
        ("a/py/one/revision.lock.yaml", OutputEntryKind.OTHER),
        ("a/py/one/revision.lock.yaml", OutputEntryKind.EMPTY_DIRECTORY),
        ("a/py/one/revision.lock.yaml/x", OutputEntryKind.FILE),
        ("k/py/kept", OutputEntryKind.OTHER),
    ],
)
def test_entry_of_wrong_type_is_blocking(path: str, kind: OutputEntryKind) -> None:
    plan = plan_of(("a", "py", "one", "v1"), kept=(PairRef("k", "py", "kept"),))
    output = MemoryOutput({path: b""} if kind is OutputEntryKind.FILE else {})
    output.others.update({OutputEntry(path, kind)} - {OutputEntry(path)})
    comparison = compare_output(plan, output)
    assert comparison.blocking == (path,)
    assert comparison.unmanaged == ()
    assert [diagnostic.reason for diagnostic in report_unmanaged(comparison, "out")] == [Reason.OUTPUT_DRIFT]


def test_unplanned_symlink_is_unmanaged() -> None:
    output = MemoryOutput(ONE.files)
    output.others.add(OutputEntry("a/py/one/link", OutputEntryKind.OTHER))
    assert compare_output(ONE, output).unmanaged == ("a/py/one/link",)


def test_unmanaged_files_are_not_read() -> None:
    class Watched(MemoryOutput):
        def read(self, path: str, limit: int) -> bytes:
            assert path in ONE.files
            assert limit <= len(ONE.files[path]) + 1
            return super().read(path, limit)

    compare_output(ONE, Watched({**ONE.files, "huge.bin": b"", "a/py/one/x": b""}))
