"""Test reading the vendored store, detecting tampering and restoring file modes."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_render.artifacts.store import INDEX_PATH, open_store, restore_modes
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.fs import MemoryFiles
from kagent_render.manifests.hub import ArtifactSource, S3Source
from kagent_render.manifests.packages.errors import ArtifactError
from kagent_render.manifests.packages.package import Package, PackageFile, tree_digest
from kagent_render.sources.files.readers import GitRevision, WorkTree
from tests.vendored import vendor_package

SOURCE = ArtifactSource(S3Source("agent-content", "plugins/a.zip", "3HL4kq"), "a")
OTHER = ArtifactSource(S3Source("agent-content", "plugins/b.zip", "1e3", region="eu-west-1"))
PACKAGE = Package(
    {
        "plugin.json": PackageFile(b"{}\r\n"),
        "skills/a/SKILL.md": PackageFile(b"text"),
        "skills/a/run.sh": PackageFile(b"#!/bin/sh\n", executable=True),
    }
)


HEAD = "apiVersion: render.kagent.dev/v1alpha1\nkind: ArtifactIndex\n"
ENTRY = f"- source:\n    oci: a\n  treeDigest: sha256:{'0' * 64}\n"

_SCRIPT = b"#!/bin/sh\nexit 0\n"
_TEXT = b"---\nname: triage\n---\n"
DIGEST = tree_digest(PACKAGE)
CONTENT = f".kagent/artifacts/{DIGEST.replace(':', '-')}"


def files_of(root: Path) -> MemoryFiles:
    """Copy the files under `root` into memory."""
    tree = WorkTree(root)
    paths = tree.files(hidden=True).paths
    executable = frozenset(path for path in paths if tree.mode(path) == 0o755)
    return MemoryFiles({path: tree.read(path) for path in paths}, executable)


@pytest.fixture
def root(tmp_path: Path) -> Path:
    vendor_package(tmp_path, SOURCE, PACKAGE)
    return tmp_path


def failure_of(root: Path, source: ArtifactSource = SOURCE) -> ArtifactError:
    with pytest.raises(ArtifactError) as failure:
        open_store(WorkTree(root)).get(source)
    return failure.value


def test_round_trip(root: Path) -> None:
    vendor_package(root, OTHER, Package({"SKILL.md": PackageFile(b"x")}))
    store = open_store(WorkTree(root))
    assert store.get(SOURCE) == PACKAGE
    assert store.get(OTHER) == Package({"SKILL.md": PackageFile(b"x")})


def test_unvendored_source_returns_none(root: Path) -> None:
    assert open_store(WorkTree(root)).get(ArtifactSource(SOURCE.origin)) is None
    assert open_store(MemoryFiles({})).get(SOURCE) is None


def test_index_format(root: Path) -> None:
    vendor_package(root, OTHER, PACKAGE)
    assert (
        (root / INDEX_PATH).read_text()
        == f"""\
apiVersion: render.kagent.dev/v1alpha1
kind: ArtifactIndex
artifacts:
- source:
    s3:
      bucket: agent-content
      key: plugins/a.zip
      versionId: 3HL4kq
    path: a
  treeDigest: {DIGEST}
- source:
    s3:
      bucket: agent-content
      key: plugins/b.zip
      versionId: "1e3"
      region: eu-west-1
  treeDigest: {DIGEST}
"""
    )


def test_vendoring_is_idempotent_and_order_independent(tmp_path: Path) -> None:
    for name, sources in (("a", [SOURCE, OTHER]), ("b", [OTHER, SOURCE, SOURCE, OTHER])):
        (tmp_path / name).mkdir()
        for source in sources:
            vendor_package(tmp_path / name, source, PACKAGE)
    assert files_of(tmp_path / "a") == files_of(tmp_path / "b")


def test_attributes_disable_text_conversion(root: Path) -> None:
    assert (root / ".kagent/artifacts/.gitattributes").read_text().startswith("* -text ")


def test_writes_only_store_files(root: Path) -> None:
    assert sorted(files_of(root).contents) == [
        ".kagent/artifacts/.gitattributes",
        ".kagent/artifacts/index.yaml",
        f"{CONTENT}/plugin.json",
        f"{CONTENT}/skills/a/SKILL.md",
        f"{CONTENT}/skills/a/run.sh",
    ]


def change(root: Path) -> None:
    (root / CONTENT / "plugin.json").write_bytes(b"{}\n")


def remove(root: Path) -> None:
    (root / CONTENT / "skills/a/SKILL.md").unlink()


def add(root: Path) -> None:
    (root / CONTENT / "skills/a/more").write_bytes(b"")


def add_one_that_is_too_large_to_read(root: Path) -> None:
    with (root / CONTENT / "more").open("wb") as file:
        file.truncate(101 << 20)


def add_too_many(root: Path) -> None:
    for number in range(10_000):
        (root / CONTENT / f"{number}").touch()


def rename(root: Path) -> None:
    (root / CONTENT / "plugin.json").rename(root / CONTENT / "Plugin.json")


def allow_execution(root: Path) -> None:
    (root / CONTENT / "plugin.json").chmod(0o755)


def forbid_execution(root: Path) -> None:
    (root / CONTENT / "skills/a/run.sh").chmod(0o644)


def replace_by_link(root: Path) -> None:
    (root / "elsewhere").write_bytes(b"{}\r\n")
    (root / CONTENT / "plugin.json").unlink()
    (root / CONTENT / "plugin.json").symlink_to(root / "elsewhere")


def remove_all(root: Path) -> None:
    shutil.rmtree(root / CONTENT)


def change_index(root: Path) -> None:
    index = root / INDEX_PATH
    index.write_text(index.read_text().replace(DIGEST, "sha256:" + "0" * 64))


TAMPERING: list[Callable[[Path], None]] = [
    change,
    remove,
    add,
    add_one_that_is_too_large_to_read,
    add_too_many,
    rename,
    allow_execution,
    forbid_execution,
    replace_by_link,
    remove_all,
    change_index,
]


@pytest.mark.parametrize("tamper", TAMPERING, ids=lambda tamper: tamper.__name__)
def test_detects_tampering(root: Path, tamper: Callable[[Path], None]) -> None:
    tamper(root)
    failure = failure_of(root)
    assert failure.reason is Reason.ARTIFACT_DIGEST_MISMATCH
    assert "expected `sha256:" in failure.message
    assert ", got " in failure.message
    assert ".kagent/artifacts/sha256-" in failure.message
    assert "`kagent-render vendor --repair`" in (failure.hint or "")
    assert "`git add --force`" in (failure.hint or "")


def test_tampering_affects_only_one_artifact(root: Path) -> None:
    other = Package({"SKILL.md": PackageFile(b"x")})
    vendor_package(root, OTHER, other)
    change(root)
    assert open_store(WorkTree(root)).get(OTHER) == other


def test_rewriting_repairs_content(root: Path) -> None:
    add(root)
    change(root)
    vendor_package(root, SOURCE, PACKAGE)
    assert open_store(WorkTree(root)).get(SOURCE) == PACKAGE


def test_reads_decomposed_unicode_names(tmp_path: Path) -> None:
    package = Package({"caf\u00e9": PackageFile(b"x")})
    directory = f".kagent/artifacts/{vendor_package(tmp_path, SOURCE, package).replace(':', '-')}"
    written = dict(files_of(tmp_path).contents)
    written[f"{directory}/cafe\u0301"] = written.pop(f"{directory}/caf\u00e9")
    assert open_store(MemoryFiles(written)).get(SOURCE) == package


def test_includes_hidden_files(tmp_path: Path) -> None:
    package = Package({".claude/skills/a": PackageFile(b"x"), ".gitattributes": PackageFile(b"* text\n")})
    vendor_package(tmp_path, SOURCE, package)
    assert open_store(WorkTree(tmp_path)).get(SOURCE) == package


def test_reads_store_from_git_revision(root: Path) -> None:
    def git(*arguments: str) -> str:
        author = ["-c", "user.name=a", "-c", "user.email=a@example.com"]
        command = ["git", "-C", str(root), *author, *arguments]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()

    git("init", "--quiet")
    git("-c", "core.autocrlf=true", "add", "--all")
    git("commit", "--quiet", "--message=vendored")
    change(root)
    remove(root)
    assert open_store(GitRevision(root, "HEAD")).get(SOURCE) == PACKAGE


BROKEN = {
    "empty": "",
    "not-yaml": "a: b: c",
    "conflict": f"<<<<<<< HEAD\n{HEAD}=======\n",
    "other-kind": HEAD.replace("ArtifactIndex", "ConfigMap"),
    "other-version": HEAD.replace("v1alpha1", "v9"),
    "two-documents": f"{HEAD}---\n{HEAD}",
    "not-a-list": f"{HEAD}artifacts: text\n",
    "entry-is-text": f"{HEAD}artifacts:\n- text\n",
    "more-in-an-entry": f"{HEAD}artifacts:\n{ENTRY}  more: 1\n",
    "short-digest": f"{HEAD}artifacts:\n{ENTRY.replace('0000', '')}",
    "path-as-digest": f"{HEAD}artifacts:\n{ENTRY.replace('sha256:', '../')}",
    "two-digests": f"{HEAD}artifacts:\n{ENTRY}{ENTRY.replace('0000', '1111')}",
}


@pytest.mark.parametrize("text", BROKEN.values(), ids=BROKEN.keys())
def test_rejects_invalid_index(text: str) -> None:
    with pytest.raises(ArtifactError) as failure:
        open_store(MemoryFiles({INDEX_PATH: text.encode()}))
    assert failure.value.reason is Reason.CONFIG_INVALID
    assert f"`{INDEX_PATH}`" in failure.value.message


def test_accepts_empty_index() -> None:
    assert open_store(MemoryFiles({INDEX_PATH: HEAD.encode()})).digests == {}


def _package(**modes: bool) -> Package:
    contents = {"run": _SCRIPT, "tool": b"\x7fELF\x02", "SKILL.md": _TEXT}
    return Package({name: PackageFile(data, modes.get(name, False)) for name, data in contents.items()})


ORIGINALS = {
    "programs alone may be executed": _package(run=True, tool=True),
    "nothing may be executed": _package(),
    "everything may be executed": _package(**{"run": True, "tool": True, "SKILL.md": True}),
}
LOST = {
    "all plain": _package(),
    "all programs": _package(**{"run": True, "tool": True, "SKILL.md": True}),
}


@pytest.mark.parametrize("lost", LOST.values(), ids=LOST)
@pytest.mark.parametrize("original", ORIGINALS.values(), ids=ORIGINALS)
def test_restores_lost_modes(original: Package, lost: Package) -> None:
    assert restore_modes(lost, tree_digest(original)) == original


def test_mode_guess_does_not_hide_changed_content() -> None:
    original = _package(run=True, tool=True)
    other = Package({**original.files, "run": PackageFile(_SCRIPT + b"# more\n", executable=True)})
    assert restore_modes(other, tree_digest(original)) is None


def test_unusual_modes_cannot_be_restored() -> None:
    assert restore_modes(_package(), tree_digest(_package(**{"SKILL.md": True}))) is None
