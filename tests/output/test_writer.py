from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_render.diagnostics.model import PairRef, PlatformAgentRef
from kagent_render.fs import OutputBlockedError, OutputEntry, OutputEntryKind, OutputError
from kagent_render.output.layout import COMPONENT_FILES, FileRole, classify_path
from kagent_render.output.plan import OutputPlan, plan_output
from kagent_render.output.sync import write_plan
from tests.output.outputs import (
    AFTER,
    BEFORE,
    InterruptedRunError,
    MemoryOutput,
    agent_output,
    broken_promises,
    pair_output,
    plan_of,
)

EMPTY = plan_output([])


class Journal(MemoryOutput):
    """Records the order in which paths are written and removed."""

    def __init__(self, files: Any = None) -> None:
        super().__init__(files)
        self.written: list[str] = []
        self.removed: list[str] = []

    def replace(self, source: str, target: str) -> None:
        assert not self.removed
        self.written.append(target)
        super().replace(source, target)

    def remove(self, path: str) -> None:
        self.removed.append(path)
        super().remove(path)


def test_write_makes_directory_match_plan() -> None:
    output = MemoryOutput()
    written = write_plan(BEFORE, output)
    assert output.files == BEFORE.files
    assert written.created == tuple(BEFORE.files)
    written = write_plan(AFTER, output)
    assert output.files == AFTER.files
    assert set(written.removed) == BEFORE.files.keys() - AFTER.files.keys()
    assert "kustomization.yaml" in written.changed


def test_write_is_idempotent() -> None:
    output = MemoryOutput(BEFORE.files)
    assert write_plan(BEFORE, output).paths == ()
    assert output.changes == 0


def test_only_files_that_differ_are_written() -> None:
    output = Journal(BEFORE.files)
    written = write_plan(AFTER, output)
    assert sorted(output.written) == sorted((*written.created, *written.changed))
    assert "c/py/one/revision.lock.yaml" in output.written
    assert not any(BEFORE.files.get(path) == AFTER.files[path] for path in output.written)


def test_write_order() -> None:
    output = Journal(BEFORE.files)
    write_plan(AFTER, output)
    locations = [classify_path(path) for path in output.written]
    ranks = [
        [FileRole.MANIFEST, FileRole.LOCK, FileRole.KUSTOMIZATION].index(info.role)
        for info in locations
        if info
    ]
    assert ranks == sorted(ranks)
    depths = [path.count("/") for path in output.written if path.endswith("/kustomization.yaml")]
    assert depths == sorted(depths, reverse=True)


def test_removal_order() -> None:
    output = Journal(BEFORE.files)
    write_plan(EMPTY, output)
    assert output.files == {}
    gone = [path.rpartition("/")[2] for path in output.removed]
    assert gone[:3] == ["revision.lock.yaml"] * 3
    assert gone[3] == "kustomization.yaml"
    assert gone[-1] == ".gitattributes"


def count_operations(before: OutputPlan, after: OutputPlan) -> int:
    output = MemoryOutput(before.files)
    write_plan(after, output)
    return output.changes


AGENTS = plan_output(
    [pair_output("a", "py", "one", "v1")],
    agents=[agent_output("a", "ops", "v1"), agent_output("b", "ops", "v1")],
)
OTHER_AGENTS = plan_output(
    [pair_output("a", "py", "one", "v2")],
    agents=[agent_output("a", "ops", "v2"), agent_output("c", "ops", "v1")],
)
FAILED_AGENT = plan_output([], [PlatformAgentRef("a", "ops")], [agent_output("b", "ops", "v2")])
KEPT = plan_output([pair_output("b", "py", "one", "v2")], [PairRef("a", "py", "one")])
STEPS = {
    "first run": (EMPTY, BEFORE),
    "edit": (BEFORE, AFTER),
    "undo": (AFTER, BEFORE),
    "last pair gone": (BEFORE, EMPTY),
    "one pair failed": (BEFORE, KEPT),
    "agents added": (BEFORE, AGENTS),
    "agents edited, added and removed": (AGENTS, OTHER_AGENTS),
    "agents removed": (AGENTS, EMPTY),
    "one agent failed": (AGENTS, FAILED_AGENT),
}


@pytest.mark.parametrize(("before", "after"), STEPS.values(), ids=STEPS)
def test_crash_at_any_step_is_consistent_and_repairable(before: OutputPlan, after: OutputPlan) -> None:
    finished = MemoryOutput(before.files)
    write_plan(after, finished)
    for moment in range(count_operations(before, after)):
        output = MemoryOutput(before.files, dies_before=moment)
        with pytest.raises(InterruptedRunError):
            write_plan(after, output)
        assert broken_promises(output.files) == []
        assert every_file_is_whole(output.files, before, after)
        output.dies_before = None
        write_plan(after, output)
        assert output.files == finished.files


def every_file_is_whole(files: dict[str, bytes], before: OutputPlan, after: OutputPlan) -> bool:
    """Return whether every non-temporary file has its complete old or new contents."""
    known = [before.files, after.files]
    return all(
        any(plan.get(path) == content for plan in known)
        for path, content in files.items()
        if classify_path(path) is not None
    )


@pytest.mark.parametrize(
    "step",
    ["first run", "edit", "undo", "last pair gone", "agents added", "agents edited, added and removed"],
)
def test_reverting_after_crash_leaves_no_extra_files(step: str) -> None:
    before, after = STEPS[step]
    for moment in range(count_operations(before, after)):
        output = MemoryOutput(before.files, dies_before=moment)
        with pytest.raises(InterruptedRunError):
            write_plan(after, output)
        output.dies_before = None
        write_plan(before, output)
        assert output.files == before.files


PAIRS = st.lists(
    st.tuples(
        st.sampled_from(["a", "b"]),
        st.just("py"),
        st.sampled_from(["one", "two"]),
        st.sampled_from(["v1", "v2"]),
    ),
    unique_by=lambda pair: pair[:3],
    max_size=3,
)


@settings(deadline=None)
@given(PAIRS, PAIRS, PAIRS, st.data())
def test_repeated_crashes_are_repaired(first: Any, second: Any, third: Any, data: Any) -> None:
    output = MemoryOutput()
    for pairs in (first, second):
        output.changes, output.dies_before = 0, data.draw(st.integers(0, 40))
        try:
            write_plan(plan_of(*pairs), output)
        except InterruptedRunError:
            assert broken_promises(output.files) == []
    output.dies_before = None
    write_plan(plan_of(*third), output)
    assert output.files == plan_of(*third).files


def test_unmanaged_files_are_never_removed() -> None:
    unmanaged = {"README.md": b"r", "b/py/one/notes.md": b"n", "b/_agentplugins/x/kustomization.yaml": b"k"}
    output = MemoryOutput({**BEFORE.files, **unmanaged})
    write_plan(EMPTY, output)
    assert output.files == unmanaged


def test_kept_pair_is_unchanged() -> None:
    output = MemoryOutput(BEFORE.files)
    write_plan(KEPT, output)
    kept = {path: text for path, text in BEFORE.files.items() if path.startswith("a/py/one/")}
    assert kept.items() <= output.files.items()
    assert broken_promises(output.files) == []


def test_kept_agent_is_unchanged() -> None:
    output = MemoryOutput(AGENTS.files)
    write_plan(FAILED_AGENT, output)
    kept = {path: text for path, text in AGENTS.files.items() if path.startswith("a/_agentplugins/ops/")}
    assert len(kept) == 5
    assert kept.items() <= output.files.items()


@pytest.mark.parametrize("before", [EMPTY, AGENTS], ids=["first", "again"])
def test_agent_lock_is_written_after_its_patches(before: OutputPlan) -> None:
    output = Journal(before.files)
    write_plan(OTHER_AGENTS, output)
    directory = "a/_agentplugins/ops/"
    written = [path.removeprefix(directory) for path in output.written if path.startswith(directory)]
    assert written[:4] == [*COMPONENT_FILES, "revision.lock.yaml"]


def test_blocked_path_fails_before_any_write() -> None:
    output = MemoryOutput({"left": b""})
    output.others.add(OutputEntry("a", OutputEntryKind.OTHER))
    with pytest.raises(OutputBlockedError, match="`a` blocks"):
        write_plan(BEFORE, output)
    assert output.files == {"left": b""}


@pytest.mark.parametrize("moment", range(0, 30, 5))
def test_full_disk_leaves_output_consistent(moment: int) -> None:
    class Full(MemoryOutput):
        def create(self, path: str, data: bytes, *, executable: bool = False) -> None:
            if self.changes >= moment:
                raise OutputError(path, "cannot be written: the disk is full")
            super().create(path, data)

    output = Full(BEFORE.files)
    with pytest.raises(OutputError, match="disk is full"):
        write_plan(plan_of(*((n, "py", t, "v9") for n in "abcdef" for t in ("one", "two"))), output)
    assert broken_promises(output.files) == []
