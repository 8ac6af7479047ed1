"""Test fetching from `git http-backend`, with both protocol versions and both object formats."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.api.hub import ArtifactSource, GitSource
from kagent_render.artifacts.archive.formats import read_archive
from kagent_render.artifacts.errors import ArtifactError
from kagent_render.artifacts.fetch import FetchOptions, resolve_sources
from kagent_render.artifacts.git import GitFetcher
from kagent_render.artifacts.package import Package
from kagent_render.artifacts.store import VendoredStore
from kagent_render.diagnostics.reasons import Reason
from kagent_render.fs import MemoryFiles
from kagent_render.net import FetchContext, SizeLimits
from tests.artifacts.git.backend import git_backend
from tests.artifacts.git.conftest import COMMIT_COUNT, CONTENT
from tests.artifacts.git.fetching import fetch, fetch_error
from tests.artifacts.git.repositories import (
    Files,
    Node,
    Repository,
    executable,
    link,
    make_repository,
    submodule,
)
from tests.artifacts.messages import describe
from tests.servers import Request, ScriptedServer, serving

pytestmark = pytest.mark.server

Repositories = dict[str, Repository]
NOTHING_VENDORED = VendoredStore(MemoryFiles({}), {})
PLACES = {"tip": -1, "behind-the-tip": -5, "far-behind": 0}


@pytest.mark.parametrize("object_format", ["sha1", "sha256"])
@pytest.mark.parametrize("location", PLACES)
def test_fetches_any_commit_of_branch(
    server: ScriptedServer, repositories: Repositories, object_format: str, location: str
) -> None:
    number = range(COMMIT_COUNT)[PLACES[location]]
    commit = repositories[object_format].commits[number]
    package = fetch(f"{server.url}/{object_format}", commit)
    assert package.files["number"].data == b"%d" % number
    assert package.files["large.bin"].data == CONTENT["large.bin"]
    assert package.files["plugins/a/run.sh"].executable
    assert package.links == {
        "plugins/a/shared": "shared",
        "plugins/a/shared/notes.md": "shared/notes.md",
    }


@pytest.mark.parametrize("object_format", ["sha1", "sha256"])
def test_partial_fetch_matches_full_fetch(
    server: ScriptedServer, repositories: Repositories, object_format: str
) -> None:
    url, commit = f"{server.url}/{object_format}", repositories[object_format].commits[-1]
    whole, part = fetch(url, commit), fetch(url, commit, "plugins/a")
    assert part.subtree("plugins/a") == whole.subtree("plugins/a")
    assert part.subtree("plugins/a").outside == ("shared/notes.md",)
    assert "large.bin" not in part.files


def test_partial_fetch_downloads_only_needed_blobs(
    v2_server: ScriptedServer, repositories: Repositories
) -> None:
    counted: list[int] = []
    origin = GitSource(f"{v2_server.url}/sha1", repositories["sha1"].commits[0])
    GitFetcher().fetch(origin, ["plugins/b"], FetchContext(on_received=counted.append))
    assert 0 < sum(counted) < 10_000


def test_fetch_takes_two_requests_on_one_connection(repositories: Repositories) -> None:
    seen = []
    backend = git_backend(repositories["sha1"].directory.parent)

    def answer(request: Request) -> None:
        seen.append((request.command, request.client_address))
        backend(request)

    with serving(answer) as server:
        sources = [
            ArtifactSource(GitSource(f"{server.url}/sha1", commit), "")
            for commit in repositories["sha1"].commits[:3]
        ]
        resolve_sources(sources, FetchOptions(NOTHING_VENDORED, {GitSource: GitFetcher()}, jobs=1))
    assert [command for command, _ in seen] == ["GET", "POST"] * 3
    assert len({address for _, address in seen}) == 1


@pytest.fixture
def tagged(tmp_path: Path) -> Repository:
    """Create a repository with an unreachable commit and an annotated tag."""
    repository = make_repository(tmp_path / "tagged", {"a": b"first"}, {"a": b"second"})
    repository.git("-c", "user.name=a", "-c", "user.email=a", "tag", "-a", "v1", "-m", "v1", "main~1")
    repository.git("update-ref", "refs/heads/main", "main~1")
    return repository


_ALLOWED = {"v0-any": "allowAnySHA1InWant", "v0-reachable": "allowReachableSHA1InWant"}


def configure_server(repository: Repository, how: str) -> bool:
    """Apply a server configuration and return whether it uses protocol version 2."""
    if how in _ALLOWED:
        repository.allow(_ALLOWED[how])
    return how == "v2"


@pytest.mark.parametrize("how", ["v2", "v0-any"])
def test_fetches_unreachable_commit_if_allowed(tagged: Repository, how: str) -> None:
    with serving(git_backend(tagged.directory.parent, version_2=configure_server(tagged, how))) as server:
        assert fetch(f"{server.url}/tagged", tagged.commits[1]).files["a"].data == b"second"


@pytest.mark.parametrize("how", ["v2", "v0", "v0-any", "v0-reachable"])
def test_fetches_tagged_commit(tagged: Repository, how: str) -> None:
    tagged.git("update-ref", "-d", "refs/heads/main")
    with serving(git_backend(tagged.directory.parent, version_2=configure_server(tagged, how))) as server:
        assert fetch(f"{server.url}/tagged", tagged.commits[0]).files["a"].data == b"first"


@pytest.mark.parametrize("how", ["v2", "v0", "v0-any", "v0-reachable"])
def test_reports_missing_commit(tagged: Repository, how: str) -> None:
    with serving(git_backend(tagged.directory.parent, version_2=configure_server(tagged, how))) as server:
        error = fetch_error(f"{server.url}/tagged", "1" * 40)
    assert error.reason is Reason.ARTIFACT_NOT_FOUND


@pytest.mark.parametrize("how", ["v0", "v0-reachable"])
def test_reports_unreachable_commit(tagged: Repository, how: str) -> None:
    with serving(git_backend(tagged.directory.parent, version_2=configure_server(tagged, how))) as server:
        error = fetch_error(f"{server.url}/tagged", tagged.commits[1])
    assert error.reason is Reason.ARTIFACT_NOT_FOUND
    if how == "v0":
        assert "uploadpack.allowAnySHA1InWant" in (error.hint or "")


def test_reports_commit_beyond_search_depth(
    v0_server: ScriptedServer,
    repositories: Repositories,
    monkeypatch: pytest.MonkeyPatch,
    snapshot: SnapshotAssertion,
) -> None:
    monkeypatch.setattr("kagent_render.git.remote.SEARCH_DEPTHS", (2, 5))
    repository, url = repositories["sha1"], f"{v0_server.url}/sha1"
    assert fetch(url, repository.commits[-5]).files
    error = fetch_error(url, repository.commits[-6])
    assert error.reason is Reason.ARTIFACT_FETCH_FAILED
    assert describe(error) == snapshot


def test_reports_history_too_large_to_search(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, snapshot: SnapshotAssertion
) -> None:
    monkeypatch.setattr("kagent_render.git.remote.SEARCH_DEPTHS", (1, 5))
    rng = random.Random(1)
    repository = make_repository(tmp_path / "r", *({"a": rng.randbytes(40_000)} for _ in range(6)))
    with serving(git_backend(tmp_path, version_2=False)) as server:
        error = fetch_error(f"{server.url}/r", repository.commits[2], limits=SizeLimits(archive=100_000))
    assert error.reason is Reason.ARTIFACT_FETCH_FAILED
    assert describe(error) == snapshot


def test_searches_history_if_server_allows_only_tips(tagged: Repository) -> None:
    tagged.git("update-ref", "refs/heads/main", tagged.commits[1])
    tagged.git("tag", "-d", "v1")
    tagged.allow("allowTipSHA1InWant")
    with serving(git_backend(tagged.directory.parent, version_2=False)) as server:
        assert fetch(f"{server.url}/tagged", tagged.commits[0]).files["a"].data == b"first"


@pytest.mark.parametrize("what", ["v1", "main^{tree}", "main:a"])
@pytest.mark.parametrize("how", ["v2", "v0-any"])
def test_rejects_id_of_non_commit(tagged: Repository, what: str, how: str) -> None:
    with serving(git_backend(tagged.directory.parent, version_2=configure_server(tagged, how))) as server:
        error = fetch_error(f"{server.url}/tagged", tagged.git("rev-parse", what))
    assert error.reason is Reason.ARTIFACT_NOT_FOUND
    assert "not a commit" in error.message


@pytest.mark.parametrize("how", ["v2", "v0"])
def test_reports_empty_repository(tmp_path: Path, how: str) -> None:
    repository = make_repository(tmp_path / "empty")
    with serving(git_backend(tmp_path, version_2=configure_server(repository, how))) as server:
        error = fetch_error(f"{server.url}/empty", "1" * 40)
    assert error.reason is Reason.ARTIFACT_NOT_FOUND


@pytest.mark.parametrize(("object_format", "commit"), [("sha1", "1" * 64), ("sha256", "1" * 40)])
def test_reports_wrong_object_format(
    server: ScriptedServer, object_format: str, commit: str, snapshot: SnapshotAssertion
) -> None:
    error = fetch_error(f"{server.url}/{object_format}", commit)
    assert error.reason is Reason.ARTIFACT_FETCH_FAILED
    assert describe(error) == snapshot


def test_reports_missing_repository(server: ScriptedServer) -> None:
    assert fetch_error(f"{server.url}/nothing", "1" * 40).reason is Reason.ARTIFACT_NOT_FOUND


def test_reports_missing_path(v2_server: ScriptedServer, repositories: Repositories) -> None:
    origin = GitSource(f"{v2_server.url}/sha1", repositories["sha1"].commits[0])
    sources = [ArtifactSource(origin, path) for path in ("plugins/c", "README.md", "plugins/b")]
    missing, file, found = resolve_sources(
        sources, FetchOptions(NOTHING_VENDORED, {GitSource: GitFetcher()})
    ).values()
    for outcome in (missing, file):
        assert isinstance(outcome, ArtifactError)
        assert outcome.reason is Reason.ARTIFACT_NOT_FOUND
    assert isinstance(found, Package)
    assert list(found.files) == ["plugin.json"]


def test_rejects_submodule_only_under_requested_path(tmp_path: Path) -> None:
    files: Files = {"a/x": b"x", "b/sub": submodule(), "b/y": b"y"}
    repository = make_repository(tmp_path / "r", files)
    with serving(git_backend(tmp_path)) as server:
        assert list(fetch(f"{server.url}/r", repository.commits[0], "a").files) == ["a/x"]
        for path in ("", "b", "b/sub", "b/sub/deep"):
            error = fetch_error(f"{server.url}/r", repository.commits[0], path)
            assert error.reason is Reason.ARTIFACT_UNSAFE
            assert "`b/sub` is a submodule" in error.message


def generate_commits(seed: int) -> Iterator[Files]:
    """Yield commits with similar files, so that Git packs them as deltas."""
    rng = random.Random(seed)
    names = ["a", "b c", "d/é", "d/e/f", "d/e/g", "日本", "-x", 'z/q"uote', "z/$(x)"]
    lines = [rng.randbytes(40).hex() for _ in range(400)]
    files: dict[str, bytes | Node] = {
        "empty": b"",
        "large": bytes(200_000),
        "links/file": link("../large"),
        "links/directory": link("../d"),
        "d/e/g": b"",
    }
    for _ in range(6):
        for name in rng.sample(names, 5):
            lines[rng.randrange(400)] = rng.randbytes(40).hex()
            data = "\n".join(lines[: rng.randrange(400)]).encode()
            files[name] = executable(data) if rng.random() < 0.3 else data
        yield dict(files)


@pytest.mark.parametrize("object_format", ["sha1", "sha256"])
@pytest.mark.parametrize("seed", range(3))
def test_commit_matches_git_archive(tmp_path: Path, seed: int, object_format: str) -> None:
    repository = make_repository(tmp_path / "r", *generate_commits(seed), object_format=object_format)
    repository.git("repack", "-adfq", "--depth=50", "--window=50")
    with serving(git_backend(tmp_path)) as server:
        for commit in repository.commits[::2]:
            archive = repository.archive(commit)
            assert fetch(f"{server.url}/r", commit) == read_archive(archive, "a.tar")


def test_ignores_git_attributes(tmp_path: Path) -> None:
    files: Files = {
        ".gitattributes": b"* export-subst text eol=crlf\nb export-ignore\n",
        "a": b"$Format:%H$\n",
        "b": b"b",
    }
    repository = make_repository(tmp_path / "r", files)
    with serving(git_backend(tmp_path)) as server:
        package = fetch(f"{server.url}/r", repository.commits[0])
    assert {path: file.data for path, file in package.files.items()} == files


def test_detects_tampered_object(tmp_path: Path) -> None:
    repository = make_repository(tmp_path / "r", {"a": b"honest", "b": b"other"})
    repository.plant(repository.git("rev-parse", "main:a"), "blob", b"tampered")
    with serving(git_backend(tmp_path)) as server:
        error = fetch_error(f"{server.url}/r", repository.commits[0])
    assert error.reason is Reason.ARTIFACT_DIGEST_MISMATCH
    assert repository.git("rev-parse", "main:a") in error.message


@pytest.mark.parametrize("packed", [False, True])
def test_detects_corrupt_object(tmp_path: Path, packed: bool) -> None:
    repository = make_repository(tmp_path / "r", {"a": random.Random(1).randbytes(5_000)})
    if packed:
        repository.git("repack", "-adq")
    (largest,) = (path for path in repository.directory.glob("objects/*/*") if path.stat().st_size > 4_000)
    data = bytearray(largest.read_bytes())
    data[len(data) // 2] ^= 1
    largest.chmod(0o644)
    largest.write_bytes(data)
    with serving(git_backend(tmp_path)) as server:
        assert fetch_error(f"{server.url}/r", repository.commits[0]).reason in {
            Reason.ARTIFACT_FETCH_FAILED,
            Reason.ARTIFACT_DIGEST_MISMATCH,
        }
