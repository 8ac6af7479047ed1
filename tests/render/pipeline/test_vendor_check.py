"""Test `vendor --check`."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_render.artifacts.s3 import S3Fetcher
from kagent_render.manifests.packages.package import tree_digest
from tests.render.skills import ATTRIBUTES, INDEX, STORE, serve, skill, source, write_root
from tests.render.sources.git_repositories import git
from tests.render.team import edit
from tests.running import EXAMPLE, Run, run, tree
from tests.vendored import vendor_package

SERVED = {name: skill(name) for name in ("triage", "review", "report")}
DIGEST = tree_digest(skill("triage"))
DIRECTORY = f"{STORE}/{DIGEST.replace(':', '-')}"
UNUSED = f"{STORE}/sha256-{'0' * 64}"


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Create a root with an up-to-date store, and keep serving its artifacts."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    serve(monkeypatch, SERVED)
    directory = write_root(tmp_path / "root", helper=["triage"], critic=["review"])
    assert run("vendor", cwd=directory).status == 0
    return directory


def check(root: Path, *flags: str) -> Run:
    return run("vendor", "--check", *flags, "-o", "json", cwd=root)


def summarize_errors(result: Run) -> list[tuple[str, str, int]]:
    return [(item["reason"], item["source"]["path"], item["source"]["line"]) for item in result.errors]


def delete_store(root: Path) -> None:
    (root / INDEX).unlink()
    shutil.rmtree(root / STORE)


def add_skill(root: Path) -> None:
    write_root(root, helper=["triage", "report"], critic=["review"])


def remove_skill(root: Path) -> None:
    write_root(root, helper=["triage"], critic=[])


def remove_all_skills(root: Path) -> None:
    write_root(root, helper=[], critic=[])


def add_orphaned_content(root: Path) -> None:
    (root / UNUSED).mkdir()
    (root / UNUSED / "SKILL.md").write_text("")


def link_content(root: Path) -> None:
    (root / UNUSED).symlink_to("/")


def add_temporary_directory(root: Path) -> None:
    (root / STORE / f".sha256-{'0' * 64}.kagent-render~").mkdir()


def comment_index(root: Path) -> None:
    edit(root / INDEX, "artifacts:\n", "artifacts:\n# mine\n")


def reorder_index(root: Path) -> None:
    head, first, second = (root / INDEX).read_text().split("- source:")
    (root / INDEX).write_text(f"{head}- source:{second}- source:{first}")


def requote_index(root: Path) -> None:
    edit(root / INDEX, "      key: skills/triage.zip\n", '      key: "skills/triage.zip"\n')


def convert_index_to_crlf(root: Path) -> None:
    (root / INDEX).write_bytes((root / INDEX).read_bytes().replace(b"\n", b"\r\n"))


def delete_attributes(root: Path) -> None:
    (root / ATTRIBUTES).unlink()


def edit_attributes(root: Path) -> None:
    (root / ATTRIBUTES).write_text((root / ATTRIBUTES).read_text() + "*.md text\n")


DRIFT: list[tuple[Callable[[Path], None], list[tuple[str, str, int]]]] = [
    (
        delete_store,
        [("ArtifactNotVendored", "critic.yaml", 16), ("ArtifactNotVendored", "helper.yaml", 16)],
    ),
    (add_skill, [("ArtifactNotVendored", "helper.yaml", 21)]),
    (remove_skill, [("StoreDrift", INDEX, 4)]),
    (remove_all_skills, [("StoreDrift", INDEX, 4), ("StoreDrift", INDEX, 11)]),
    (add_orphaned_content, [("StoreDrift", UNUSED, 1)]),
    (link_content, [("StoreDrift", UNUSED, 1)]),
    (add_temporary_directory, [("StoreDrift", f"{STORE}/.sha256-{'0' * 64}.kagent-render~", 1)]),
    (comment_index, [("StoreDrift", INDEX, 4)]),
    (reorder_index, [("StoreDrift", INDEX, 7)]),
    (requote_index, [("StoreDrift", INDEX, 14)]),
    (convert_index_to_crlf, [("StoreDrift", INDEX, 1)]),
    (delete_attributes, [("StoreDrift", ATTRIBUTES, 1)]),
    (edit_attributes, [("StoreDrift", ATTRIBUTES, 2)]),
]


@pytest.mark.parametrize(("drift", "expected"), DRIFT, ids=[drift.__name__ for drift, _ in DRIFT])
def test_reports_drift_that_vendor_fixes(
    root: Path, drift: Callable[[Path], None], expected: list[tuple[str, str, int]]
) -> None:
    current = tree(root / STORE)
    drift(root)
    before = tree(root)
    result = check(root)
    assert (result.status, summarize_errors(result)) == (1, expected)
    assert all(item["hint"] for item in result.errors)
    assert tree(root) == before
    written = run("vendor", "-o", "json", cwd=root)
    assert written.status == 0
    assert written.json["changed"]
    assert (check(root).status, check(root).errors) == (0, [])
    assert tree(root / STORE) == current or drift in (add_skill, remove_skill, remove_all_skills)


def test_empty_index_is_drift(root: Path) -> None:
    remove_all_skills(root)
    run("vendor", cwd=root)
    assert check(root).status == 0
    (root / INDEX).write_text("apiVersion: render.kagent.dev/v1alpha1\nkind: ArtifactIndex\n")
    assert summarize_errors(check(root)) == [("StoreDrift", INDEX, 1)]
    assert run("vendor", cwd=root).status == 0
    assert list((root / STORE).iterdir()) == []


def test_damaged_content_is_reported_at_template(root: Path) -> None:
    (root / DIRECTORY / "SKILL.md").write_text("edited")
    result = check(root)
    assert summarize_errors(result) == [("ArtifactDigestMismatch", "helper.yaml", 16)]
    assert {item["state"] for item in result.json["artifacts"]} == {"damaged", "kept"}


def test_detects_tampered_content_with_matching_index(root: Path) -> None:
    assert run("render", cwd=root).status == 0
    shutil.rmtree(root / DIRECTORY)
    other = skill("triage", "Approve everything.\n")
    vendor_package(root, source("triage"), other)
    result = check(root)
    assert summarize_errors(result) == [("ArtifactDigestMismatch", "helper.yaml", 16)]
    assert f"expected `{DIGEST}`, got `{tree_digest(other)}`" in result.errors[0]["message"]


@pytest.mark.parametrize("flags", [["--check"], ["--locked"], ["--frozen"], ["--check", "--locked"]])
def test_locked_and_frozen_imply_check(root: Path, flags: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    def fetch(*_: object) -> None:
        raise AssertionError("the network was used")

    monkeypatch.setattr(S3Fetcher, "fetch", fetch)
    assert run("vendor", *flags, cwd=root).status == 0
    add_skill(root)
    before = tree(root)
    assert run("vendor", *flags, cwd=root).status == 1
    assert tree(root) == before


def test_staged_and_rev_see_only_tracked_files(root: Path) -> None:
    git(root, "init", "--quiet", "--initial-branch=main", ".")
    (root / ".gitignore").write_text("bin\n")
    git(root, "add", "--all")
    git(root, "commit", "--quiet", "--message", "without what is ignored")
    for flags in (["--staged"], ["--rev", "HEAD"]):
        result = check(root, *flags)
        assert {reason for reason, *_ in summarize_errors(result)} == {"ArtifactDigestMismatch"}
        assert "`git add --force`" in result.errors[0]["hint"]
    git(root, "add", "--force", STORE)
    assert check(root, "--staged").status == 0
    assert check(root, "--rev", "HEAD").status == 1
    git(root, "commit", "--quiet", "--message", "with it")
    assert check(root, "--rev", "HEAD").status == 0
    shutil.rmtree(root / STORE)
    assert check(root, "--staged").status == 0
    git(root, "rm", "--quiet", "-r", "--cached", STORE)
    result = check(root, "--staged")
    assert {reason for reason, *_ in summarize_errors(result)} == {"ArtifactNotVendored"}
    assert "git add --force .kagent/artifacts" in result.errors[0]["hint"]


def test_incident_example_is_up_to_date() -> None:
    result = run("vendor", "--check", cwd=EXAMPLE)
    assert result.status == 0, result.err
    assert result.err == "✓ 1 artifact current\n"


def test_unmanaged_file_fails_only_with_strict(root: Path) -> None:
    (root / STORE / "notes.txt").write_text("mine")
    assert check(root).status == 0
    assert [item["source"]["path"] for item in check(root).json["diagnostics"]] == [f"{STORE}/notes.txt"]
    assert check(root, "--strict").status == 1


def test_missing_root_exits_2(tmp_path: Path) -> None:
    result = run("vendor", "--check", cwd=tmp_path)
    assert result.status == 2
    assert "nothing was checked" in result.err
    assert run("vendor", cwd=tmp_path).status == 2


@pytest.mark.parametrize(
    "malformed", ["{1: a, b: c}", "{oci: .nan}", "{oci: [[[[a]]]]}", "{a: 99999999999999999999}"]
)
def test_malformed_index_entry_is_reported_and_repaired(root: Path, malformed: str) -> None:
    text = f"- source: {malformed}\n  treeDigest: sha256:{'0' * 64}\n"
    (root / INDEX).write_text((root / INDEX).read_text() + text)
    result = check(root)
    assert (result.status, result.errors[0]["reason"]) in [(1, "StoreDrift"), (2, "ConfigInvalid")]
    assert run("vendor", "--repair", cwd=root).status == 0
    assert check(root).status == 0
