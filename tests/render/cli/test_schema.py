"""Test the `schema` command."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.running import run


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Write the schemas to a temporary directory."""
    directory = tmp_path_factory.mktemp("schemas")
    assert run("schema", "--write", "schemas", cwd=directory).status == 0
    return directory / "schemas"


def test_a_kind_is_printed_with_all_its_versions(tmp_path: Path) -> None:
    schema = run("schema", "agenttemplate", cwd=tmp_path).json
    assert set(schema["definitions"]) == {
        "AgentTemplate.api.kagent.dev.v1alpha3",
        "AgentTemplate.kagent.dev.v1alpha2",
    }


@pytest.mark.parametrize(
    "args",
    [
        "Hraness",
        pytest.param("\x1b[31mred", id="escape sequence"),
        "Harness --write x",
        "--write x --check x",
        "--write file",
    ],
)
def test_rejects_invalid_arguments(args: str, tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    (tmp_path / "file").touch()
    result = run("schema", *args.split(), cwd=tmp_path)
    assert result.status == 2
    assert result.err.splitlines()[-1] == snapshot
    assert result.out == ""
    assert "\x1b" not in result.err


def test_writing_again_writes_nothing(written: Path) -> None:
    assert "wrote" not in run("schema", "--write", "schemas", cwd=written.parent).err
    assert run("schema", "--check", "schemas", cwd=written.parent).status == 0


def test_check_reports_missing_and_outdated_files(tmp_path: Path) -> None:
    run("schema", "--write", "a b", cwd=tmp_path)
    (tmp_path / "a b/all.json").write_text("{}")
    (tmp_path / "a b/kagent.dev/harness_v1alpha2.json").unlink()
    (tmp_path / "a b/another.json").write_text("{}")
    result = run("schema", "--check", "a b", cwd=tmp_path)
    assert result.status == 1
    assert re.findall(r"OutputDrift\]: `(.*?)`", result.err) == [
        "a b/kagent.dev/harness_v1alpha2.json",
        "a b/all.json",
    ]
    assert "run `kagent-render schema --write 'a b'`" in result.err


def test_check_does_not_create_directory(tmp_path: Path) -> None:
    assert run("schema", "--check", "schemas", cwd=tmp_path).status == 1
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("link", ["kagent.dev", "all.json"])
def test_does_not_follow_symlinks(link: str, tmp_path: Path) -> None:
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "file").write_text("kept")
    directory = tmp_path / "schemas"
    directory.mkdir()
    (directory / link).symlink_to(outside if link == "kagent.dev" else outside / "file")
    result = run("schema", "--write", "schemas", cwd=tmp_path)
    assert result.status == 2
    assert "symbolic link" in result.err
    assert [path.name for path in outside.iterdir()] == ["file"]
    assert (outside / "file").read_text() == "kept"


def test_removes_temporary_file_of_killed_run(tmp_path: Path) -> None:
    leftover = tmp_path / "schemas/.all.json.kagent-render~"
    leftover.parent.mkdir()
    leftover.write_text("half")
    assert run("schema", "--write", "schemas", cwd=tmp_path).status == 0
    assert not leftover.exists()
    json.loads((tmp_path / "schemas/all.json").read_text())
