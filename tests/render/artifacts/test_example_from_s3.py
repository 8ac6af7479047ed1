"""Render the example project with its plugin served from SeaweedFS."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.common.formats.yaml_reader import read_yaml
from tests.git_repositories import git
from tests.render.artifacts.conftest import S3Server
from tests.render.artifacts.s3_example import KEY, fetched_example, plugin
from tests.running import EXAMPLE, run

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("credentials", "fresh_cache")]

LOCK = "rendered/agent-team/python-runtime/incident-coordinator/revision.lock.yaml"


def artifact(root: Path) -> dict[str, object]:
    [lock] = read_yaml((root / LOCK).read_bytes())
    return {
        key: digest for key, digest in lock.value["spec"]["digests"]["/"].items() if key != "actorTemplate"
    }


@pytest.mark.usefixtures("published_images")
def test_fetched_plugin_matches_the_example(s3_server: S3Server, tmp_path: Path) -> None:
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
    assert (stale["reason"], stale["field"]) == ("LockStale", "spec.plugins[0]")
    assert run("render", cwd=root).status == 0
    assert artifact(root) != artifact(EXAMPLE)


def test_clone_needs_neither_the_source_nor_a_cache(s3_server: S3Server, tmp_path: Path) -> None:
    version = s3_server.put(KEY, plugin())
    root = fetched_example(tmp_path / "incident", s3_server, version)
    assert run("render", cwd=root).status == 0
    s3_server.client.delete_object(Bucket=s3_server.bucket, Key=KEY, VersionId=version)
    git(root, "init", "--quiet", ".")
    git(root, "add", "--all")
    git(root, "commit", "--quiet", "--message", "rendered")
    git(tmp_path, "-c", "core.autocrlf=true", "clone", "--quiet", str(root), "clone")
    for command in ("render --exit-code", "check", "check --frozen --staged"):
        assert run(*command.split(), "--no-cache", cwd=tmp_path / "clone").status == 0, command
    assert [error["reason"] for error in run("verify", "-o", "json", cwd=root).errors] == ["ArtifactNotFound"]
