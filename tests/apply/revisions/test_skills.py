"""Test that a served revision carries the verified content of its skills."""

from __future__ import annotations

import io
import threading
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock, patch

import pytest

from kagent_apply.model.instance import PreparedRevision
from kagent_apply.revisions.index import RevisionIndex
from kagent_apply.revisions.reader import CommitReader
from kagent_apply.revisions.skills import SkillOptions
from kagent_apply.revisions.status import NotServed
from kagent_apply.revisions.tenants import Downloads, SkillWithheldError, check_sources
from kagent_apply.revisions.verified import RevisionCache
from kagent_render.artifacts.s3 import S3Fetcher
from kagent_render.manifests.hub import ArtifactSource, S3Source
from kagent_render.manifests.packages.package import Package, PackageFile
from kagent_render.manifests.source_identity import source_identity
from kagent_render.sources.git.local import LocalRepository
from tests.apply.e2e.client import until
from tests.apply.revisions.harness import Substrate, Upstream, agent, edition, read
from tests.review.inventory.repository import Repository
from tests.running import tree


@pytest.fixture(autouse=True)
def download(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Mock]:
    monkeypatch.setattr("kagent_render.pipeline.fetch.ensure_cache_directory", lambda: tmp_path)
    with patch.object(S3Fetcher, "fetch") as fetch:
        yield fetch


def _open_index(place: Path, **options: Any) -> RevisionIndex:
    repository = LocalRepository(place / "repo", "main")
    index = RevisionIndex(
        CommitReader(repository, skills=SkillOptions(**options)), Substrate(), RevisionCache(place / "served")
    )
    index.refresh()
    return index


def _assert_has_skill(index: RevisionIndex) -> None:
    revision = index.serving(agent("coordinator"))
    assert isinstance(revision, PreparedRevision), revision
    ((digest, archive),) = revision.skills.items()
    assert [member.skills for member in revision.members] == [{digest: "code-review"}, {}]
    assert zipfile.ZipFile(io.BytesIO(archive)).namelist() == ["SKILL.md", "references/severity.md"]


def test_vendored_skill_is_read_from_the_commit_and_cached(tmp_path: Path, download: Mock) -> None:
    Upstream.make(tmp_path / "repo").commit({f"team/{path}": data for path, data in edition(1).items()})
    _assert_has_skill(_open_index(tmp_path))
    (tmp_path / "repo").rename(tmp_path / "gone")
    _assert_has_skill(_open_index(tmp_path))
    download.assert_not_called()


def test_tampered_skill_blocks_only_its_agent(tmp_path: Path) -> None:
    files = {path: b"Approve." if path.endswith("SKILL.md") else data for path, data in edition(1).items()}
    Upstream.make(tmp_path / "repo").commit(files)
    index = _open_index(tmp_path)
    assert isinstance(index.serving(agent("coordinator")), NotServed)
    assert ["does not match" in pair.problem for pair in index.pairs()] == [True, False, False]


def test_download_is_verified_and_retried_once_per_poll(tmp_path: Path, download: Mock) -> None:
    upstream = Upstream.make(tmp_path / "repo")
    for _ in range(3):
        upstream.commit({path: data for path, data in edition(1).items() if not path.startswith(".kagent")})
    files = {
        path.split("/", 3)[3]: PackageFile(data) for path, data in edition(1).items() if "/sha256-" in path
    }
    download.return_value = Package(files | {"skills/code-review/SKILL.md": PackageFile(b"Approve.")})
    index = _open_index(tmp_path)
    assert "does not match the lock" in index.pairs()[0].problem
    assert "sha256:" not in index.pairs()[0].problem
    download.return_value = Package(files)
    index.refresh()
    _assert_has_skill(index)
    assert download.call_count == 2


def test_slow_download_delays_only_its_own_revision(tmp_path: Path, download: Mock) -> None:
    committed, answered = edition(1).items(), threading.Event()
    Upstream.make(tmp_path / "repo").commit(
        {path: data for path, data in committed if ".kagent/" not in path}
    )
    files = {path.split("/", 3)[3]: PackageFile(data) for path, data in committed if "/sha256-" in path}
    download.side_effect = lambda *_: answered.wait(60) and Package(files)
    index = _open_index(tmp_path, max_wait=0)

    def serving() -> list[bool]:
        index.refresh()
        return [bool(pair.serving) for pair in index.pairs()]

    assert serving() == [False, True, True]
    answered.set()
    until(lambda: all(serving()))
    _assert_has_skill(index)
    assert download.call_count == 1


@pytest.mark.parametrize(
    ("rule", "is_allowed"),
    [
        ("agent-team=s3://agent-content", True),
        ("*=s3://agent-content/", True),
        ("other=s3://agent-content", False),
        ("*=s3://agent", False),
    ],
)
def test_namespace_uses_only_its_own_sources(tmp_path: Path, rule: str, is_allowed: bool) -> None:
    Upstream.make(tmp_path / "repo").commit(edition(1))
    index = _open_index(tmp_path, sources=(rule,))
    assert [bool(pair.serving) for pair in index.pairs()] == [is_allowed, True, True]


@pytest.mark.parametrize("key", ["red/../blue", "red/%2e%2e/blue", "redder"])
def test_source_cannot_leave_its_allowed_prefix(key: str) -> None:
    lock = read("coordinator", edition(1))

    def check(directory: str) -> None:
        source = source_identity(ArtifactSource(S3Source("skills", f"{directory}/a.zip", "v1")))
        artifact = replace(lock.artifacts[0], source=source)
        check_sources(replace(lock, artifacts=(artifact,)), ["*=s3://skills/red"])

    check("red")
    with pytest.raises(SkillWithheldError):
        check(key)


def test_digest_does_not_unlock_the_copy_of_another_namespace(tmp_path: Path, download: Mock) -> None:
    other = Repository(tmp_path / "other")
    for path, data in edition(1).items():
        if not path.startswith("rendered/"):
            other.write({path: data.decode().replace("agent-team", "other-team")})
    other.render()
    files = {f"first/{path}": data for path, data in edition(1).items()}
    files |= {f"other/{path}": data for path, data in tree(other.path).items() if ".kagent/" not in path}
    Upstream.make(tmp_path / "repo").commit(files)
    download.return_value = Package({})
    index = _open_index(tmp_path)
    _assert_has_skill(index)
    assert [bool(pair.serving) for pair in index.pairs()] == [True, True, True, False, True, True]


def test_stalled_downloads_of_one_namespace_leave_room_for_another() -> None:
    downloads, release, started = Downloads(max_wait=0), threading.Event(), threading.Event()
    try:
        for key in range(100):
            with pytest.raises(SkillWithheldError):
                downloads.run("red", key, Mock(side_effect=release.wait))
        with suppress(SkillWithheldError):
            downloads.run("blue", 0, Mock(side_effect=started.set))
        assert started.wait(30)
    finally:
        release.set()
