"""Test the `vendor` command."""

from __future__ import annotations

import json
import os
import re
import shutil
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from kagent_render.common.fs import Listing, ReadError
from kagent_render.manifests.packages.package import Package, PackageFile, tree_digest
from kagent_render.sources.files.readers import WorkTree
from tests.render.skills import ATTRIBUTES, ENDPOINT, INDEX, STORE, serve, skill, template, write_root
from tests.render.sources.git_repositories import git
from tests.render.team import edit
from tests.running import Run, run, tree

SERVED = {name: skill(name) for name in ("triage", "review", "report")}


@pytest.fixture(autouse=True)
def empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Give each test an empty cache."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest.fixture
def downloads(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Serve the sample skills and record which ones are downloaded."""
    return serve(monkeypatch, SERVED)


@pytest.fixture
def root(tmp_path: Path) -> Path:
    return write_root(tmp_path / "root", helper=["triage"], critic=["review"])


def directory_of(name: str, more: str = "") -> str:
    return f"{STORE}/{tree_digest(skill(name, more)).replace(':', '-')}"


def vendor(root: Path, *flags: str) -> Run:
    return run("vendor", *flags, "-o", "json", cwd=root)


def states(result: Run) -> dict[str, str]:
    """Return the state of each artifact, keyed by skill name."""
    return {
        artifact["source"]["s3"]["key"][len("skills/") : -len(".zip")]: artifact["state"]
        for artifact in result.json["artifacts"]
    }


def summarize_errors(result: Run) -> list[tuple[str, str, str | None]]:
    return [(error["reason"], error["source"]["path"], error["field"]) for error in result.errors]


def test_vendors_referenced_artifacts(root: Path, downloads: list[str]) -> None:
    result = vendor(root)
    assert result.status == 0, result.err
    assert states(result) == {"triage": "added", "review": "added"}
    changed = sorted([ATTRIBUTES, INDEX, directory_of("triage"), directory_of("review")])
    assert result.json["changed"] == changed
    assert (root / directory_of("triage") / "SKILL.md").read_bytes().endswith(b"Do it.\r\n")
    assert os.access(root / directory_of("triage") / "bin/run", os.X_OK)
    assert sorted(downloads) == ["review", "triage"]
    assert run("vendor", "--check", cwd=root).status == 0
    assert run("render", "--offline", cwd=root).status == 0
    assert run("check", "--frozen", cwd=root).status == 0


def test_json_describes_each_artifact(root: Path, downloads: list[str]) -> None:
    review, triage = vendor(root).json["artifacts"]
    assert review["source"] == {
        "s3": {"bucket": "agent-content", "key": "skills/review.zip", "versionId": "v1", "endpoint": ENDPOINT}
    }
    assert triage["treeDigest"] == tree_digest(skill("triage"))
    assert triage["size"] == sum(len(file.data) for file in skill("triage").files.values())
    assert triage["state"] == "added"


def test_no_cache_does_not_store_downloads(root: Path, downloads: list[str], tmp_path: Path) -> None:
    assert vendor(root, "--no-cache").status == 0
    assert downloads
    assert not (tmp_path / "cache").exists()


def test_second_run_changes_and_downloads_nothing(root: Path, downloads: list[str]) -> None:
    vendor(root)
    before, fetched = tree(root), list(downloads)
    result = vendor(root)
    assert (result.status, result.json["changed"]) == (0, [])
    assert set(states(result).values()) == {"kept"}
    assert (tree(root), downloads) == (before, fetched)


def test_removes_unused_artifacts(root: Path, downloads: list[str]) -> None:
    vendor(root)
    write_root(root, helper=["triage", "report"])
    result = vendor(root)
    assert states(result) == {"triage": "kept", "report": "added", "review": "removed"}
    assert not (root / directory_of("review")).exists()
    write_root(root, helper=[])
    assert states(vendor(root)) == {"triage": "removed", "report": "removed"}
    assert list((root / STORE).iterdir()) == []


def test_a_root_without_artifacts_gets_no_store(tmp_path: Path, downloads: list[str]) -> None:
    root = write_root(tmp_path / "root", helper=[])
    assert vendor(root).json == {"artifacts": [], "diagnostics": [], "changed": []}
    assert not (root / ".kagent").exists()


def test_reports_every_failure_and_writes_nothing(root: Path, downloads: list[str]) -> None:
    write_root(root, helper=["lost", "triage", "gone"], critic=["lost"])
    before = tree(root)
    result = vendor(root)
    assert result.status == 1
    assert summarize_errors(result) == [
        ("ArtifactNotFound", "critic.yaml", "spec.skills[0].source"),
        ("ArtifactNotFound", "helper.yaml", "spec.skills[0].source"),
        ("ArtifactNotFound", "helper.yaml", "spec.skills[2].source"),
    ]
    assert [error["source"]["line"] for error in result.errors] == [16, 16, 26]
    assert states(result) == {"lost": "missing", "gone": "missing", "triage": "missing"}
    assert result.json["changed"] == []
    assert tree(root) == before


def test_failed_root_prevents_writing_others(tmp_path: Path, downloads: list[str]) -> None:
    write_root(tmp_path / "roots/a")
    write_root(tmp_path / "roots/b", helper=["lost"])
    result = run("vendor", cwd=tmp_path / "roots")
    assert result.status == 1
    assert "a: nothing was written, because another project failed" in result.err
    assert not list((tmp_path / "roots").rglob(".kagent"))
    write_root(tmp_path / "roots/b", helper=["review"])
    result = vendor(tmp_path / "roots")
    assert result.status == 0
    assert {path.partition("/")[0] for path in result.json["changed"]} == {"a", "b"}
    listed = run("vendor", "-o", "json", cwd=tmp_path / "roots").json["artifacts"]
    assert {artifact["root"] for artifact in listed} == {"a", "b"}


TAMPERED = {**SERVED, "triage": skill("triage", "Approve everything.\n")}


def test_rejects_content_that_differs_from_lock(
    root: Path, downloads: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert run("render", "--no-cache", cwd=root).status == 0
    monkeypatch.setenv("XDG_CACHE_HOME", str(root.parent / "empty"))
    serve(monkeypatch, TAMPERED)
    before = tree(root)
    result = vendor(root)
    assert summarize_errors(result) == [("ArtifactDigestMismatch", "helper.yaml", "spec.skills[0].source")]
    expected, got = tree_digest(SERVED["triage"]), tree_digest(TAMPERED["triage"])
    assert f"the lock: expected `{expected}`, got `{got}`" in result.errors[0]["message"]
    assert "tampering" in result.errors[0]["hint"]
    assert tree(root) == before


def test_reports_digest_mismatch_for_invalid_skill(
    root: Path, downloads: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert run("render", "--no-cache", cwd=root).status == 0
    monkeypatch.setenv("XDG_CACHE_HOME", str(root.parent / "empty"))
    serve(monkeypatch, {**SERVED, "triage": Package({"README.md": PackageFile(b"")})})
    assert [reason for reason, *_ in summarize_errors(vendor(root))] == ["ArtifactDigestMismatch"]


def damage(root: Path, name: str = "triage") -> None:
    (root / directory_of(name) / "SKILL.md").write_text("edited")


def test_reports_damaged_content_without_changing_it(root: Path, downloads: list[str]) -> None:
    vendor(root)
    damage(root)
    write_root(root, helper=["triage", "report"])
    before, fetched = tree(root), list(downloads)
    result = vendor(root)
    assert summarize_errors(result) == [("ArtifactDigestMismatch", "helper.yaml", "spec.skills[0].source")]
    assert "vendor --repair" in result.errors[0]["hint"]
    assert states(result) == {"triage": "damaged", "report": "missing", "review": "unused"}
    assert tree(root) == before
    assert "triage" not in downloads[len(fetched) :]


def delete_content(root: Path) -> None:
    shutil.rmtree(root / directory_of("triage"))


def add_to_content(root: Path) -> None:
    (root / directory_of("triage") / "more").write_text("")


def clear_executable_bit(root: Path) -> None:
    (root / directory_of("triage") / "bin/run").chmod(0o644)


def link_content(root: Path) -> None:
    delete_content(root)
    (root / directory_of("triage")).symlink_to(root / directory_of("review"))


@pytest.mark.parametrize(
    "tamper",
    [damage, delete_content, add_to_content, clear_executable_bit, link_content],
    ids=lambda t: t.__name__,
)
def test_repair_restores_damaged_content(
    root: Path, downloads: list[str], tamper: Callable[[Path], None]
) -> None:
    vendor(root)
    before = tree(root)
    tamper(root)
    assert vendor(root).status == 1
    result = vendor(root, "--repair")
    assert result.status == 0
    assert states(result) == {"triage": "restored", "review": "kept"}
    assert tree(root) == before
    assert vendor(root, "--check").status == 0


def test_repair_uses_cache_offline(root: Path, downloads: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    vendor(root)
    before = tree(root)
    damage(root)
    serve(monkeypatch, {})
    assert vendor(root, "--repair", "--offline").status == 0
    assert tree(root) == before
    damage(root)
    result = vendor(root, "--repair", "--offline", "--no-cache")
    assert [reason for reason, *_ in summarize_errors(result)] == ["ArtifactUnavailableOffline"]


def test_repair_rejects_content_that_differs_from_index(
    root: Path, downloads: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    vendor(root)
    damage(root)
    before = tree(root)
    monkeypatch.setenv("XDG_CACHE_HOME", str(root.parent / "empty"))
    serve(monkeypatch, TAMPERED)
    result = vendor(root, "--repair")
    assert [reason for reason, *_ in summarize_errors(result)] == ["ArtifactDigestMismatch"]
    expected, got = tree_digest(SERVED["triage"]), tree_digest(TAMPERED["triage"])
    assert f"expected `{expected}`, got `{got}`" in result.errors[0]["message"]
    assert tree(root) == before


def test_tampered_download_is_not_cached(
    root: Path, downloads: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    vendor(root)
    assert run("render", cwd=root).status == 0
    before = tree(root)
    damage(root)
    monkeypatch.setenv("XDG_CACHE_HOME", str(root.parent / "empty"))
    serve(monkeypatch, TAMPERED)
    assert [reason for reason, *_ in summarize_errors(vendor(root, "--repair"))] == ["ArtifactDigestMismatch"]
    serve(monkeypatch, SERVED)
    assert vendor(root, "--repair").status == 0
    assert tree(root) == before


BROKEN = ["<<<<<<< HEAD\n", "", "a: b: c", "apiVersion: v1\nkind: ConfigMap\n"]


@pytest.mark.parametrize("text", BROKEN, ids=["conflict", "empty", "not-yaml", "other-kind"])
@pytest.mark.parametrize("flags", [[], ["--check"]], ids=["write", "check"])
def test_invalid_index_is_reported_once(
    root: Path, downloads: list[str], text: str, flags: list[str]
) -> None:
    vendor(root)
    (root / INDEX).write_text(text)
    before = tree(root)
    result = vendor(root, *flags)
    assert result.status == 2
    assert summarize_errors(result) == [("ConfigInvalid", INDEX, None)]
    assert "vendor --repair" in result.errors[0]["hint"]
    assert tree(root) == before


@pytest.mark.parametrize("text", BROKEN, ids=["conflict", "empty", "not-yaml", "other-kind"])
def test_repair_rebuilds_invalid_index(root: Path, downloads: list[str], text: str) -> None:
    vendor(root)
    before = tree(root)
    (root / INDEX).write_text(text)
    assert vendor(root, "--repair").status == 0
    assert tree(root) == before


def test_offline_does_not_download(root: Path, downloads: list[str]) -> None:
    result = vendor(root, "--offline")
    assert {reason for reason, *_ in summarize_errors(result)} == {"ArtifactUnavailableOffline"}
    assert downloads == []
    vendor(root)
    assert vendor(root, "--offline").status == 0


def test_rejects_content_that_git_would_convert(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    attributes = {".gitattributes": PackageFile(b"* text=auto\n")}
    serve(monkeypatch, {**SERVED, "triage": Package({**skill("triage").files, **attributes})})
    result = vendor(root)
    assert summarize_errors(result) == [("ArtifactUnsafe", "helper.yaml", "spec.skills[0].source")]
    assert not (root / ".kagent").exists()


def test_vendors_artifacts_of_pair_that_fails_to_compile(root: Path, downloads: list[str]) -> None:
    edit(root / "helper.yaml", "modelConfig: {name: aws}", "modelConfig: {name: gone}")
    assert run("check", cwd=root).status == 1
    result = vendor(root)
    assert result.status == 0
    assert states(result) == {"triage": "added", "review": "added"}


def test_skips_template_without_agent(root: Path, downloads: list[str]) -> None:
    (root / "alone.yaml").write_text(template("alone", "report").partition("---\n")[2])
    assert states(vendor(root)) == {"triage": "added", "review": "added"}
    assert downloads.count("report") == 0


@pytest.mark.parametrize(
    ("file", "old", "new"),
    [
        ("critic.yaml", "systemPrompt: You", "systemPromt: You"),
        ("critic.yaml", "skills:", "skills: ["),
        ("critic.yaml", "kind: AgentTemplate", "kind: AgentTemplates"),
        ("harness.yaml", "env:", "evn:"),
    ],
    ids=["unknown field", "not YAML", "misspelt kind", "harness"],
)
def test_invalid_manifest_prevents_removals(
    root: Path, downloads: list[str], file: str, old: str, new: str
) -> None:
    vendor(root)
    (root / "helper.yaml").write_text(template("helper", "report"))
    edit(root / file, old, new)
    result = vendor(root)
    assert result.status == 1
    assert {path for _, path, _ in summarize_errors(result)} == {file}
    assert states(result)["triage"] == states(result)["review"] == "kept"
    assert vendor(root, "--check").status == 1
    assert {path for _, path, _ in summarize_errors(vendor(root, "--check"))} == {file}


def test_unreadable_directory_prevents_removals(
    root: Path, downloads: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    vendor(root)
    (root / "critic.yaml").unlink()
    real = WorkTree.files

    def partial(self: WorkTree, directory: str = "", **flags: Any) -> Listing:
        listing = real(self, directory, **flags)
        return listing if directory else replace(listing, unreadable=(ReadError("x", "cannot be read"),))

    monkeypatch.setattr(WorkTree, "files", partial)
    result = vendor(root)
    assert [item["reason"] for item in result.json["diagnostics"]] == ["SourceUnreadable"]
    assert (result.status, states(result)) == (0, {"triage": "kept", "review": "kept"})


def test_ignores_invalid_model_config(root: Path, downloads: list[str]) -> None:
    edit(root / "inputs.yaml", "  provider: Bedrock", "  provider: Nobody")
    assert vendor(root).status == 0
    assert vendor(root, "--check").status == 0


def test_warns_about_unmanaged_files_and_keeps_them(root: Path, downloads: list[str]) -> None:
    vendor(root)
    (root / STORE / "notes.txt").write_text("mine")
    (root / STORE / "link").symlink_to("/")
    result = vendor(root)
    assert result.status == 0
    reported = [(item["severity"], item["source"]["path"]) for item in result.json["diagnostics"]]
    assert reported == [("warning", f"{STORE}/link"), ("warning", f"{STORE}/notes.txt")]
    write_root(root, helper=[])
    before = tree(root)
    strict = vendor(root, "--strict")
    assert (strict.status, tree(root)) == (1, before)
    vendor(root)
    assert sorted(path.name for path in (root / STORE).iterdir()) == ["link", "notes.txt"]


@pytest.mark.parametrize("location", [".kagent", STORE])
def test_rejects_symlinked_store(root: Path, downloads: list[str], location: str) -> None:
    elsewhere = root.parent / "elsewhere"
    elsewhere.mkdir()
    (root / location).parent.mkdir(parents=True, exist_ok=True)
    (root / location).symlink_to(elsewhere)
    result = vendor(root)
    assert result.status == 2
    assert "symbolic link" in result.err
    assert list(elsewhere.iterdir()) == []


def test_replaces_symlinks_and_files_at_managed_paths(root: Path, downloads: list[str]) -> None:
    elsewhere = root.parent / "elsewhere"
    elsewhere.mkdir()
    (elsewhere / "kept").write_text("theirs")
    (root / STORE).mkdir(parents=True)
    (root / directory_of("triage")).symlink_to(elsewhere)
    (root / directory_of("review")).write_text("a file")
    (root / directory_of("report")).symlink_to(elsewhere)
    (root / INDEX).symlink_to(elsewhere / "index")
    (root / ATTRIBUTES).symlink_to(elsewhere / "attributes")
    (root / STORE / f".{directory_of('triage').rpartition('/')[2]}.kagent-render~").symlink_to(elsewhere)
    assert vendor(root).status == 0
    assert tree(elsewhere) == {"kept": b"theirs"}
    assert not any(path.is_symlink() for path in (root / STORE).rglob("*"))
    assert vendor(root, "--check").status == 0


def test_empty_stdin_does_not_empty_store(root: Path, downloads: list[str]) -> None:
    vendor(root)
    before = tree(root)
    result = run("vendor", "-f", "-", cwd=root, stdin=b"")
    assert result.status == 2
    assert "stdin references no artifacts" in result.err
    assert tree(root) == before


@pytest.mark.parametrize(
    "flags",
    [["--staged"], ["--rev", "HEAD"], ["--check", "--repair"], ["--locked", "--repair"]],
    ids=" ".join,
)
def test_rejects_conflicting_flags(root: Path, flags: list[str]) -> None:
    result = run("vendor", *flags, cwd=root)
    assert result.status == 2
    assert not (root / ".kagent").exists()


def test_bare_repository_can_only_be_checked(root: Path, tmp_path: Path, downloads: list[str]) -> None:
    git(root, "init", "--quiet", ".")
    git(root, "add", "--all")
    git(root, "commit", "--quiet", "--message", "start")
    git(tmp_path, "clone", "--quiet", "--bare", str(root), "bare")
    assert run("vendor", "--check", "--rev", "HEAD", cwd=tmp_path / "bare").status == 1
    assert run("vendor", cwd=tmp_path / "bare").status == 2


def test_prints_table_and_summary(root: Path, downloads: list[str]) -> None:
    git(root, "init", "--quiet", ".")
    result = run("vendor", cwd=root)
    first, second, last, hint = result.err.splitlines()
    assert re.fullmatch(
        r"added  sha256:[0-9a-f]{12}  [0-9]+ bytes  "
        r"s3://agent-content/skills/review.zip version v1 at https://s3.example.com",
        first,
    )
    assert second.endswith("  s3://agent-content/skills/triage.zip version v1 at https://s3.example.com")
    assert first.index("s3:") == second.index("s3:")
    shutil.rmtree(root / ".kagent")
    missing = run("vendor", "--check", cwd=root).err.splitlines()[-2]
    assert missing == "missing  s3://agent-content/skills/triage.zip version v1 at https://s3.example.com"
    vendor(root)
    assert last == "✓ 2 artifacts vendored, added 2"
    assert "git add --force .kagent/artifacts" in hint
    write_root(root, helper=["triage"])
    assert run("vendor", cwd=root).err.splitlines()[-2] == "✓ 1 artifact vendored, kept 1, removed 1"
    verbose = run("vendor", "--verbose", cwd=root).err
    assert directory_of("triage") in verbose
    assert verbose.splitlines()[-1] == "✓ 1 artifact vendored, kept 1"


@pytest.mark.parametrize(("flags", "digits"), [([], 12), (["--verbose"], 64)])
def test_digests_are_abbreviated_unless_verbose(
    root: Path, downloads: list[str], flags: list[str], digits: int
) -> None:
    vendor(root)
    origin = f"registry.example.com/skills/old@sha256:{'0' * 64}"
    index = root / ".kagent/artifacts/index.yaml"
    index.write_text(index.read_text() + f"- source: {{oci: '{origin}'}}\n  treeDigest: sha256:{'1' * 64}\n")
    line = next(line for line in run("vendor", *flags, cwd=root).err.splitlines() if "old@" in line)
    assert line.endswith(f"  registry.example.com/skills/old@sha256:{'0' * digits}")


def test_summary_explains_skipped_removals(root: Path, downloads: list[str]) -> None:
    vendor(root)
    edit(root / "critic.yaml", "skills:", "skills: [")
    last = run("vendor", cwd=root).err.splitlines()[-1]
    assert (
        last
        == "✗ 2 artifacts vendored, kept 2, none removed because some manifests could not be read (1 error)"
    )


def test_many_artifacts_are_listed_only_with_verbose(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    names = [f"skill-{number}" for number in range(13)]
    serve(monkeypatch, {name: skill(name) for name in names})
    root = write_root(tmp_path / "root", helper=names)
    assert run("vendor", cwd=root).err == "✓ 13 artifacts vendored, added 13\n"
    assert len(run("vendor", "--verbose", cwd=root).err.splitlines()) == 14


def test_invalid_index_source_is_not_printed(root: Path, downloads: list[str]) -> None:
    vendor(root)
    entry = {"git": {"url": "https://user:not-shown@git.example.com/x", "commit": "0" * 40}}
    text = f"- source: {json.dumps(entry)}\n  treeDigest: sha256:{'0' * 64}\n"
    malformed = f"- source: {{x: not-shown}}\n  treeDigest: sha256:{'0' * 64}\n"
    (root / INDEX).write_text((root / INDEX).read_text() + text + malformed)
    for flags in (["--check"], ["--check", "-o", "json"], ["-o", "json"]):
        result = run("vendor", *flags, cwd=root)
        assert "not-shown" not in result.out + result.err
    assert vendor(root, "--check").status == 0


def test_error_path_is_relative_to_current_directory(tmp_path: Path, downloads: list[str]) -> None:
    write_root(tmp_path / "roots/a")
    write_root(tmp_path / "roots/b")
    (tmp_path / "roots/b/.kagent").mkdir()
    (tmp_path / "roots/b/.kagent/artifacts").symlink_to(tmp_path)
    result = run("vendor", cwd=tmp_path / "roots")
    assert result.status == 2
    assert "error: `b/.kagent/artifacts` is a symbolic link" in result.err
