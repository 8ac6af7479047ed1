"""Check the documented tree digest and artifact limits against the code."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from kagent_render.artifacts.store import INDEX_PATH, IndexEntry, dump_index, open_store
from kagent_render.common.net import MIB, SizeLimits, Timeouts
from kagent_render.manifests.hub import ArtifactSource, GitSource, OciSource, S3Source
from kagent_render.manifests.packages.package import Package, PackageFile, tree_digest
from kagent_render.manifests.source_identity import identity_key, source_identity
from kagent_render.sources.files.readers import WorkTree
from tests.docs.markdown import code_blocks, read_page
from tests.running import EXAMPLE, copy_example, run

_PAGE = read_page("docs/guides/skills.md")
_STORE = ".kagent/artifacts"
_POSTMORTEM = ArtifactSource(
    GitSource("https://git.example.com/skills.git", "9fceb02d0ae598e95dc970b74767f19372d61af8"),
    "incident/postmortem",
)
_TRIAGE = ArtifactSource(OciSource(f"registry.example.com/skills/triage@sha256:{'3' * 64}"))
_PRACTICES = ArtifactSource(
    S3Source("agent-content", "plugins/practices.zip", "1", "https://s3.example.com", "eu-central-1")
)
_DIGESTS = {
    _POSTMORTEM: f"sha256:{'1' * 64}",
    _TRIAGE: f"sha256:{'2' * 64}",
    _PRACTICES: f"sha256:{'1' * 64}",
}


def _index() -> str:
    entries = [IndexEntry(source_identity(source), digest) for source, digest in _DIGESTS.items()]
    return dump_index(entries).decode()


def _digest(directory: Path) -> str:
    """Run the lock reference's tree digest script on `directory`."""
    (script,) = code_blocks(read_page("docs/reference/lock.md"), "python")
    command = [sys.executable, "-c", script.text, str(directory)]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


def _fill(root: Path, files: dict[str, PackageFile]) -> str:
    """Write `files` to the store as the page describes, and return the directory name."""
    new = root / _STORE / "new"
    for path, file in files.items():
        place = new / path
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_bytes(file.data)
        place.chmod(file.mode)
    name = _digest(new).replace(":", "-")
    new.rename(root / _STORE / name)
    return name


def test_script_computes_digest_of_example() -> None:
    (directory,) = (EXAMPLE / _STORE).glob("sha256-*")
    assert _digest(directory) == directory.name.replace("-", ":")
    assert f"treeDigest: {_digest(directory)}\n" in (EXAMPLE / INDEX_PATH).read_text()


def test_script_handles_unicode_modes_and_ordering(tmp_path: Path) -> None:
    files = {
        "a/b": PackageFile(b"\r\n"),
        "a-b": PackageFile(b"", executable=True),
        ".hidden/x": PackageFile(b"x"),
        "\u00e9": PackageFile(b"composed"),
        "\U0001f600": PackageFile(b"beyond the first plane"),
        "\uffee": PackageFile(b"before it in bytes, not in UTF-16"),
    }
    directory = tmp_path / _STORE / _fill(tmp_path, files)
    (directory / "\u00e9").rename(directory / "e\u0301")
    (directory / "link").symlink_to("a-b")
    assert _digest(directory) == tree_digest(Package(files))


def test_documented_store_layout_is_readable(tmp_path: Path) -> None:
    files = {"SKILL.md": PackageFile(b"text\r\n"), "run/it.sh": PackageFile(b"#!/bin/sh\n", executable=True)}
    digest = _fill(tmp_path, files).replace("-", ":")
    (tmp_path / INDEX_PATH).write_text(re.sub(r"(?<=treeDigest: ).*", digest, _index()))
    store = open_store(WorkTree(tmp_path))
    for source in _DIGESTS:
        assert store.get(source) == Package(files)


def test_index_order_is_ignored_but_value_types_matter(tmp_path: Path) -> None:
    head, *entries = re.split(r"(?=^- source:)", _index(), flags=re.MULTILINE)
    (tmp_path / _STORE).mkdir(parents=True)
    (tmp_path / INDEX_PATH).write_text(head + "".join(reversed(entries)).replace('"1"', "1"))
    held = open_store(WorkTree(tmp_path)).digests
    expected = {identity_key(source_identity(source)): digest for source, digest in _DIGESTS.items()}
    number = identity_key(source_identity(_PRACTICES))
    assert expected.keys() - held.keys() == {number}
    assert all(held[key] == digest for key, digest in expected.items() if key != number)


@pytest.mark.parametrize(
    ("edited", "status"),
    [("skills/commit-messages/SKILL.md", 0), ("skills/code-review/SKILL.md", 1)],
    ids=["unselected", "selected"],
)
def test_only_selected_skills_affect_lock(edited: str, status: int, tmp_path: Path) -> None:
    root = copy_example(tmp_path / "root")
    (directory,) = (root / _STORE).glob("sha256-*")
    with (directory / edited).open("a") as file:
        file.write("\nMore.\n")
    digest = _digest(directory)
    shutil.move(directory, root / _STORE / digest.replace(":", "-"))
    (root / INDEX_PATH).write_text(re.sub(r"(?<=treeDigest: ).*", digest, (root / INDEX_PATH).read_text()))
    assert run("check", "--frozen", cwd=root).status == status


def test_documented_limits_match_defaults() -> None:
    limits, timeouts = SizeLimits(), Timeouts()
    seconds = (timeouts.connect, timeouts.read, timeouts.headers, timeouts.retry_window, timeouts.body)
    assert re.findall(r"\| (\d[^|]*) \|$", _PAGE, re.MULTILINE) == [
        f"{limits.entries:,}",
        f"{limits.content // MIB} MiB",
        f"{limits.archive // MIB} MiB",
        f"{limits.ratio}:1",
        *(f"{value} seconds" for value in seconds),
    ]
