"""Test `watch` as a subprocess with real file changes."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.polling import wait_until
from tests.render.pipeline.in_tree_skills import SKILL, create_project
from tests.render.team import actor_templates, add_warning, edit, write_team
from tests.running import run, tree
from tests.support import REPOSITORY, find_program

pytestmark = pytest.mark.process

_TIMEOUT_SECONDS = 60.0
_SETTLE_SECONDS = 1.0
"""How long to wait before concluding that a change triggered no run."""


class WatchProcess:
    """A running `watch` process whose stderr lines are collected in the background."""

    def __init__(self, directory: Path, *args: str) -> None:
        command = [sys.executable, "-m", "kagent_render", "watch", "--offline", *args]
        environment = {**os.environ, "PYTHONPATH": str(REPOSITORY)}
        self.process = subprocess.Popen(
            command, cwd=directory, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        self.lines: list[str] = []
        self._read = 0
        self._reader = threading.Thread(target=self._collect, daemon=True)
        self._reader.start()
        self.wait_for("watching for changes")

    def _collect(self) -> None:
        assert self.process.stderr is not None
        for line in self.process.stderr:
            self.lines.append(line.rstrip())

    def wait_for(self, text: str) -> list[str]:
        """Wait for the next line that contains `text`, and return all new lines up to it."""
        start = self._read
        wait_until(
            lambda: self.lines[start:],
            lambda lines: any(text in line for line in lines) or not self._reader.is_alive(),
        )
        for index in range(start, len(self.lines)):
            if text in self.lines[index]:
                self._read = index + 1
                return self.lines[start : index + 1]
        raise AssertionError(f"no line with {text!r} after {self.lines[start:]}")

    @property
    def summaries(self) -> list[str]:
        """The status line of each run, without warning counts."""
        lines = (line for line in self.lines if line.startswith(("✓", "✗")))
        return [re.sub(r" \(\d+ warnings?\)", "", line) for line in lines]

    def drain(self) -> list[str]:
        """Wait briefly and return any unread lines."""
        time.sleep(_SETTLE_SECONDS)
        return self.lines[self._read :]

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Suspend the process, so that it sees the block's changes together however long they take."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def edit(self, path: Path, old: str, new: str) -> None:
        """Edit a file in place, without letting the process see it truncated."""
        with self.paused():
            edit(path, old, new)

    def end(self, number: signal.Signals) -> int:
        self.process.send_signal(number)
        return self.process.wait(_TIMEOUT_SECONDS)


Start = Callable[..., WatchProcess]


@pytest.fixture
def start() -> Iterator[Start]:
    started: list[WatchProcess] = []

    def begin(directory: Path, *args: str) -> WatchProcess:
        started.append(WatchProcess(directory, *args))
        return started[-1]

    yield begin
    for watch in started:
        watch.process.kill()
        watch.process.wait()


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return write_team(tmp_path / "team")


def save_atomically(path: Path, text: str) -> None:
    """Write a temporary file and rename it over `path`, as most editors do."""
    temporary = path.with_name(f".{path.name}.tmp")
    temporary.write_text(text)
    temporary.replace(path)


def test_renders_valid_edits_and_keeps_output_on_errors(directory: Path, start: Start) -> None:
    watch = start(directory)
    assert watch.summaries[0].startswith("✓ 3 agents prepared, wrote ")
    first = tree(directory / "rendered")
    assert watch.drain() == []
    watch.edit(directory / "lead.yaml", "You lead.", "You rule.")
    watch.wait_for("← lead.yaml")
    second = tree(directory / "rendered")
    assert second != first
    good = (directory / "lead.yaml").read_text()
    save_atomically(directory / "lead.yaml", good + "x: [\n")
    lines = watch.wait_for("✗ nothing was written (1 error")
    assert lines[0].startswith("error[YAMLInvalid]")
    assert tree(directory / "rendered") == second
    save_atomically(directory / "lead.yaml", good)
    watch.wait_for("✓ 3 agents prepared, nothing to write")
    (directory / "notes.md").write_text("no source")
    (directory / "lead.yaml~").write_text("of an editor")
    (directory / "rendered/kustomization.yaml").touch()
    assert watch.drain() == []


def test_config_edit_updates_watched_files(directory: Path, start: Start) -> None:
    watch = start(directory)
    watch.edit(
        directory / "kagent-render.yaml",
        "spec:\n",
        'spec:\n  output: out\n  sources: ["*.yaml", "!late.yaml"]\n',
    )
    watch.wait_for("← kagent-render.yaml")
    assert (directory / "out/kustomization.yaml").is_file()
    assert watch.drain() == []
    save_atomically(directory / "late.yaml", "apiVersion: kagent.dev/v1alpha2\nkind: [")
    assert not any("YAMLInvalid" in line for line in watch.wait_for("← late.yaml"))
    watch.edit(directory / "kagent-render.yaml", ', "!late.yaml"', "")
    assert "YAMLInvalid" in watch.wait_for("← kagent-render.yaml")[0]


def test_waits_for_deleted_root_to_reappear(directory: Path, start: Start) -> None:
    (directory.parent / "kagent-render.yaml").write_text("the parent root must not be rendered")
    watch = start(directory)
    directory.rename(directory.with_name("away"))
    watch.wait_for("to reappear")
    with watch.paused():
        shutil.copytree(directory.with_name("away"), directory)
    watch.wait_for("✓ 3 agents prepared, nothing to write")
    watch.edit(directory / "lead.yaml", "You lead.", "You rule.")
    watch.wait_for("prepared, wrote")
    (directory / "kagent-render.yaml").rename(directory / "aside")
    watch.wait_for("waiting for `kagent-render.yaml` to reappear")
    (directory / "aside").rename(directory / "kagent-render.yaml")
    watch.wait_for("✓ 3 agents prepared")


def test_git_checkout_triggers_one_run(directory: Path, start: Start) -> None:
    git(directory, "init", "--quiet", "--initial-branch=main", ".")
    git(directory, "add", "--all")
    git(directory, "commit", "--quiet", "--message", "start")
    git(directory, "checkout", "--quiet", "-b", "other")
    for name in ("lead", "helper", "critic"):
        path = directory / f"{name}.yaml"
        path.write_text(path.read_text().replace("You ", "You now "))
    git(directory, "commit", "--quiet", "--all", "--message", "other")
    watch = start(directory)
    other = actor_templates(directory)
    with watch.paused():
        git(directory, "checkout", "--quiet", "main")
    watch.wait_for("← 3 changes")
    assert watch.drain() == []
    assert actor_templates(directory) != other


def test_several_roots_and_new_ones_are_watched(tmp_path: Path, start: Start) -> None:
    for name in ("one", "two"):
        write_team(tmp_path / name)
    watch = start(tmp_path)
    assert [line.partition(":")[0] for line in watch.summaries] == ["✓ one", "✓ two"]
    watch.edit(tmp_path / "two/lead.yaml", "You lead.", "You rule.")
    watch.wait_for("✓ two: 3 agents prepared, wrote")
    (tmp_path / "one/critic.yaml").touch()
    watch.wait_for("✓ all 2 projects are unchanged")
    with watch.paused():
        write_team(tmp_path / "three")
    watch.wait_for("✓ three: 3 agents prepared, wrote")
    assert [line for line in watch.drain() if "wrote" in line] == []


def test_check_mode_reports_drift_without_writing(directory: Path, start: Start) -> None:
    watch = start(directory, "--check")
    assert not (directory / "rendered").exists()
    watch.process.kill()
    start(directory).process.kill()
    watch = start(directory, "--check")
    assert watch.summaries == ["✓ 3 agents current"]
    watch.edit(directory / "rendered/kustomization.yaml", "- team", "- other")
    lines = watch.wait_for("✗ ")
    assert lines[0].startswith("error[OutputDrift]")
    before = tree(directory / "rendered")
    watch.edit(directory / "lead.yaml", "You lead.", "You rule.")
    watch.wait_for("← lead.yaml")
    assert tree(directory / "rendered") == before


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_signal_exits_silently(directory: Path, start: Start, number: signal.Signals) -> None:
    watch = start(directory)
    assert watch.end(number) == 0
    assert watch.drain() == []
    assert watch.process.stdout is not None
    assert watch.process.stdout.read() == ""


def test_interrupt_that_a_library_wraps_is_not_a_bug(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def render(*_: object, **__: object) -> None:
        try:
            signal.raise_signal(signal.SIGTERM)
        except KeyboardInterrupt:
            raise ValueError from None

    monkeypatch.setattr("kagent_render.cli.watch.render_projects", render)
    assert run("watch", "--offline", cwd=directory).status == 0


def test_signal_during_run_leaves_no_partial_file(directory: Path, start: Start) -> None:
    watch = start(directory)
    for delay in (0.15, 0.2, 0.25, 0.3):
        edit(directory / "lead.yaml", "You ", "You  ")
        time.sleep(delay)
        assert watch.end(signal.SIGTERM) == 0
        assert [path for path in tree(directory / "rendered") if path.endswith("~")] == []
        watch = start(directory)
        assert watch.summaries[0].startswith("✓ 3 agents prepared")


def test_warning_is_not_repeated(directory: Path, start: Start) -> None:
    add_warning(directory)
    watch = start(directory)
    count = sum(line.startswith("warning[CapabilityUnproven]") for line in watch.lines)
    assert count
    watch.edit(directory / "lead.yaml", "You lead.", "You rule.")
    watch.wait_for("warning)  ← lead.yaml")
    assert sum(line.startswith("warning") for line in watch.lines) == count


@pytest.mark.parametrize("flags", [("--staged",), ("--rev", "HEAD"), ("-f", "-"), ("-o", "json")])
def test_rejects_other_sources_and_formats(tmp_path: Path, flags: tuple[str, ...]) -> None:
    result = run("watch", *flags, cwd=tmp_path, stdin=b"")
    assert result.status == 2
    assert "Error: " in result.err


@pytest.mark.oracle
def test_follows_build_inputs_outside_the_project(tmp_path: Path, start: Start) -> None:
    find_program("kustomize")
    example = shutil.copytree(REPOSITORY / "examples/environments", tmp_path / "example")
    git(example, "init", "--quiet")
    watch = start(example / "staging")
    save_atomically(example / "base/prompt.md", "A new prompt.")
    watch.wait_for("← ../base/prompt.md")
    assert b"A new prompt." in b"".join(tree(example / "staging/rendered").values())


def test_renders_an_edited_skill(tmp_path: Path, start: Start) -> None:
    create_project(tmp_path)
    watch = start(tmp_path / "team")
    watch.edit(tmp_path / SKILL, "First", "Second")
    watch.wait_for("1 agent prepared, wrote")
