"""Render and vendor the example project with its plugin served from SeaweedFS."""

from __future__ import annotations

import io
import zipfile
from pathlib import Path

import pytest

from kagent_render.common.formats.yaml_reader import read_yaml
from tests.artifacts.conftest import S3Server
from tests.running import EXAMPLE, copy_example, run, tree
from tests.sources.git_repositories import git

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("credentials", "fresh_cache")]

STORE = ".kagent/artifacts"
KEY = "plugins/repository-practices.zip"
VERSION = "3HL4kqtJlcpXroDTDmJ+rmSpXd3dIbrHY"
LOCK = "rendered/agent-team/python-runtime/incident-coordinator/revision.lock.yaml"


def plugin(marker: bytes = b"") -> bytes:
    """Zip the example's vendored plugin, appending `marker` to each SKILL.md."""
    [content] = (EXAMPLE / ".kagent/artifacts").glob("sha256-*")
    written = io.BytesIO()
    with zipfile.ZipFile(written, "w", zipfile.ZIP_DEFLATED) as archive:
        for path in sorted(path for path in content.rglob("*") if path.is_file()):
            name = path.relative_to(content).as_posix()
            archive.writestr(name, path.read_bytes() + (marker if name.endswith("SKILL.md") else b""))
    return written.getvalue()


def fetched_example(target: Path, server: S3Server, version: str) -> Path:
    """Copy the example without its vendored store and point it at `version` on `server`."""
    root = copy_example(target, rendered=False)
    for path in sorted((root / ".kagent").rglob("*"), reverse=True):
        path.rmdir() if path.is_dir() else path.unlink()
    config, coordinator = root / "kagent-render.yaml", root / "agents/incident-coordinator.yaml"
    config.write_text(
        config.read_text().replace("    s3:\n", f"    s3:\n      endpoint: {server.endpoint}\n")
    )
    coordinator.write_text(coordinator.read_text().replace(VERSION, f'"{version}"'))
    return root


def artifact(root: Path) -> dict[str, object]:
    [lock] = read_yaml((root / LOCK).read_bytes())
    [found] = lock.value["spec"]["artifacts"]
    return {name: value for name, value in found.items() if name != "source"}


def test_fetched_plugin_matches_vendored_plugin(s3_server: S3Server, tmp_path: Path) -> None:
    version = s3_server.put(KEY, plugin())
    root = fetched_example(tmp_path / "incident", s3_server, version)
    s3_server.put(KEY, plugin(b"\nand something else\n"))
    done = run("render", cwd=root)
    assert done.status == 0, done.err
    assert artifact(root) == artifact(EXAMPLE)
    assert run("check", cwd=root).status == 0
    assert run("check", "--offline", cwd=root).status == 0
    verified = run("verify", cwd=root)
    assert verified.status == 0, verified.err
    assert "3 agents verified" in verified.err


def test_new_object_version_makes_lock_stale(s3_server: S3Server, tmp_path: Path) -> None:
    first, second = s3_server.put(KEY, plugin()), s3_server.put(KEY, plugin(b"\nand something else\n"))
    root = fetched_example(tmp_path / "incident", s3_server, first)
    assert run("render", cwd=root).status == 0
    coordinator = root / "agents/incident-coordinator.yaml"
    coordinator.write_text(coordinator.read_text().replace(first, second))
    [stale] = run("check", "-o", "json", cwd=root).errors
    assert (stale["reason"], stale["field"]) == ("LockStale", "spec.plugins")
    assert run("render", cwd=root).status == 0
    assert artifact(root) != artifact(EXAMPLE)


def test_vendored_plugin_works_offline_in_clone(
    s3_server: S3Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    root = fetched_example(tmp_path / "incident", s3_server, s3_server.put(KEY, plugin()))
    done = run("vendor", "-o", "json", cwd=root)
    assert done.status == 0, done.err
    (vendored,) = done.json["artifacts"]
    (content,) = (EXAMPLE / STORE).glob("sha256-*")
    assert (vendored["state"], vendored["treeDigest"]) == ("added", content.name.replace("-", ":"))
    assert tree(root / STORE / content.name) == tree(content)
    assert run("render", "--offline", "--no-cache", cwd=root).status == 0
    git(root, "init", "--quiet", ".")
    git(root, "add", "--force", "--all")
    git(root, "commit", "--quiet", "--message", "vendored")
    git(tmp_path, "-c", "core.autocrlf=true", "clone", "--quiet", str(root), "clone")
    for command in ("vendor --check", "render --offline", "check --frozen", "check --frozen --staged"):
        assert run(*command.split(), cwd=tmp_path / "clone").status == 0, command
    assert tree(tmp_path / "clone" / STORE) == tree(root / STORE)


def test_failed_vendor_changes_nothing(
    s3_server: S3Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    version = s3_server.put(KEY, plugin())
    root = fetched_example(tmp_path / "incident", s3_server, version)
    s3_server.client.delete_object(Bucket=s3_server.bucket, Key=KEY, VersionId=version)
    before = tree(root)
    (error,) = run("vendor", "-o", "json", cwd=root).errors
    assert (error["reason"], error["field"]) == ("ArtifactNotFound", "spec.plugins[0].source")
    assert tree(root) == before
