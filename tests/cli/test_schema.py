"""Test the `schema` command."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from kagent_render.api.decoding import KIND_VERSIONS
from tests.running import run
from tests.support import REPOSITORY


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Write the schemas to a temporary directory."""
    directory = tmp_path_factory.mktemp("schemas")
    assert run("schema", "--write", "schemas", cwd=directory).status == 0
    return directory / "schemas"


def test_lists_every_version_of_every_kind(tmp_path: Path) -> None:
    result = run("schema", cwd=tmp_path)
    listed = {tuple(line.split()[:2]) for line in result.out.splitlines()}
    config_kinds = {("render.kagent.dev/v1alpha1", kind) for kind in ("InUse", "RenderConfig")}
    assert listed == {(kind, version) for version, kind in {*KIND_VERSIONS, *config_kinds}}


def test_lists_schemas_as_json(tmp_path: Path) -> None:
    listed = run("schema", "-o", "json", cwd=tmp_path).json
    assert {
        "kind": "Harness",
        "apiVersion": "kagent.dev/v1alpha3",
        "file": "kagent.dev/harness_v1alpha3.json",
    } in (listed["schemas"])
    assert "harnesses.kagent.dev" in listed["crds"]


def test_every_listed_file_is_written(written: Path) -> None:
    listed = run("schema", "-o", "json", cwd=written).json["schemas"]
    on_disk = {str(path.relative_to(written)) for path in written.rglob("*.json")}
    assert on_disk == {"all.json", *(row["file"] for row in listed)}


def test_a_kind_is_printed_with_all_its_versions(tmp_path: Path) -> None:
    schema = run("schema", "agenttemplate", cwd=tmp_path).json
    assert set(schema["definitions"]) == {
        "AgentTemplate.api.kagent.dev.v1alpha3",
        "AgentTemplate.kagent.dev.v1alpha2",
        "AgentTemplate.kagent.dev.v1alpha3",
    }


def test_printed_schema_matches_written_file(written: Path, tmp_path: Path) -> None:
    printed = run("schema", "RenderConfig", cwd=tmp_path).out
    assert printed == (written / "render.kagent.dev/renderconfig_v1alpha1.json").read_text()


def test_crds_are_printed_as_yaml_or_as_a_list(tmp_path: Path) -> None:
    text = list(yaml.load_all(run("schema", "crds", cwd=tmp_path).out, yaml.CSafeLoader))
    listed = run("schema", "crds", "-o", "json", cwd=tmp_path).json
    assert text == listed["items"]
    assert {item["kind"] for item in text} == {"CustomResourceDefinition"}


@pytest.mark.parametrize(
    "args",
    [
        "Hraness",
        "Nothing",
        pytest.param("\x1b[31mred", id="escape sequence"),
        "Harness --write x",
        "--write x --check x",
        "--serve v1alpha2",
        "crds --serve v1",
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
    again = run("schema", "--write", "schemas", "-o", "json", cwd=written.parent)
    assert again.json["changed"] == []
    assert run("schema", "--check", "schemas", cwd=written.parent).status == 0


def test_check_reports_missing_and_outdated_files(tmp_path: Path) -> None:
    run("schema", "--write", "a b", cwd=tmp_path)
    (tmp_path / "a b/all.json").write_text("{}")
    (tmp_path / "a b/kagent.dev/harness_v1alpha2.json").unlink()
    (tmp_path / "a b/another.json").write_text("{}")
    result = run("schema", "--check", "a b", "-o", "json", cwd=tmp_path)
    assert result.status == 1
    assert result.json["changed"] == ["a b/kagent.dev/harness_v1alpha2.json", "a b/all.json"]
    reported = [(item["reason"], item["message"]) for item in result.json["diagnostics"]]
    assert reported == [
        ("OutputDrift", "`a b/kagent.dev/harness_v1alpha2.json` is missing"),
        ("OutputDrift", "`a b/all.json` is out of date"),
    ]
    assert "run `kagent-render schema --write 'a b'`" in result.err


def test_check_does_not_create_directory(tmp_path: Path) -> None:
    assert run("schema", "crds", "--check", "crds", cwd=tmp_path).status == 1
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


def test_committed_crds_are_up_to_date() -> None:
    result = run("schema", "crds", "--check", "kustomize/crds", cwd=REPOSITORY)
    assert result.status == 0, result.err
