"""Test that the render cache never changes results and never stores secrets."""

from __future__ import annotations

import os
import shutil
import sqlite3
import stat
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.cached import cache_example_plugin
from tests.render.sources.git_repositories import git
from tests.render.team import FILES, edit, write_team
from tests.running import copy_example, run, tree
from tests.tokens import fake_token

_DATABASE = "kagent-render/memo.sqlite"


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Point `XDG_CACHE_HOME` at a directory that does not exist yet."""
    directory = tmp_path / "cache"
    monkeypatch.setenv("XDG_CACHE_HOME", str(directory))
    return directory


def check(directory: Path, *flags: str) -> tuple[int, Any]:
    """Return the exit code and JSON output of `check`."""
    result = run("check", "--offline", "-o", "json", *flags, cwd=directory)
    return result.status, result.json


def assert_cache_is_transparent(directory: Path) -> None:
    """Assert that an uncached check and two consecutive cached checks have the same result."""
    uncached = check(directory, "--no-cache")
    assert check(directory) == uncached
    assert check(directory) == uncached


_PLUGIN = (
    "apiVersion: kubeagents.x-k8s.io/v1alpha1\nkind: AgentPlugin\n"
    "metadata: {name: stockout, namespace: team}\nspec:\n  agentRef: platform-agent\n  image: i\n"
)
_AGENT = (
    "apiVersion: kubeagents.x-k8s.io/v1alpha1\nkind: PlatformAgent\n"
    "metadata: {name: platform-agent, namespace: team}\n"
    "spec: {harness: {clusterName: c, location: l, projectId: p, tuning: {default: {maxTurns: 3}}}}\n"
)

EDITS: dict[str, Callable[[Path], object]] = {
    "nothing": lambda root: None,
    "another prompt": lambda root: edit(root / "lead.yaml", "You lead.", "You follow."),
    "an unknown field": lambda root: edit(root / "lead.yaml", "description: Leads.", "descripton: Leads."),
    "invalid YAML": lambda root: edit(root / "lead.yaml", "tools:\n", "tools: [\n"),
    "a missing ConfigMap referenced by an unchanged file": lambda root: edit(
        root / "inputs.yaml", "name: texts}", "name: other}"
    ),
    "a missing template referenced by an unchanged file": lambda root: (root / "critic.yaml").unlink(),
    "a duplicate of a cached object": lambda root: shutil.copy(root / "critic.yaml", root / "a.yaml"),
    "an unchanged file at another path": lambda root: (root / "lead.yaml").rename(root / "other.yaml"),
    "objects in another order": lambda root: (root / "helper.yaml").rename(root / "a.yaml"),
    "shifted line numbers": lambda root: edit(root / "lead.yaml", "---\n", "---\n# a\n# b\n"),
    "another version of the API": lambda root: edit(root / "harness.yaml", "v1alpha3", "v1alpha9"),
    "a list": lambda root: (root / "helper.yaml").write_text(
        "apiVersion: v1\nkind: List\nitems:\n- "
        + FILES["helper.yaml"].replace("\n", "\n  ").replace("  ---\n  ", "- ").rstrip()
        + "\n- apiVersion: v1\n  kind: ConfigMap\n  metadata: {name: more, namespace: team}\n"
    ),
    "a literal that looks like a credential": lambda root: edit(
        root / "harness.yaml", "value: info", "value: " + fake_token("sk-", 34)
    ),
    "a plugin and its agent": lambda root: (root / "a.yaml").write_text(f"{_PLUGIN}---\n{_AGENT}"),
    "a plugin with a profile that is empty": lambda root: (root / "a.yaml").write_text(
        f"{_PLUGIN}  targetProfile: ''\n---\n{_AGENT}"
    ),
}


@pytest.mark.parametrize("change", EDITS.values(), ids=EDITS)
def test_cached_check_matches_uncached_after_edit(
    change: Callable[[Path], object], team: Path, cache: Path
) -> None:
    check(team)
    change(team)
    assert_cache_is_transparent(team)
    assert (cache / _DATABASE).exists()


def _apply_random_edit(files: dict[str, str], data: st.DataObject) -> None:
    """Remove, repeat or move a line, or swap the content of two files."""
    first, second = (data.draw(st.sampled_from(sorted(files))) for _ in range(2))
    lines = files[first].splitlines(keepends=True)
    at = data.draw(st.integers(0, len(lines) - 1)) if lines else 0
    match data.draw(st.sampled_from(["remove", "repeat", "move", "swap"])):
        case "remove":
            del lines[at : at + 1]
        case "repeat":
            lines[at:at] = lines[at : at + 1]
        case "move":
            files[second] += "".join(lines[at : at + 1])
            del lines[at : at + 1]
        case _:
            files[second], lines = "".join(lines), files[second].splitlines(keepends=True)
    files[first] = "".join(lines)


@pytest.mark.process
@settings(max_examples=10, derandomize=True, deadline=None, database=None)
@given(st.data())
def test_cached_check_matches_uncached_after_random_edits(data: st.DataObject) -> None:
    files = {name: text for name, text in FILES.items() if name != "kagent-render.yaml"}
    with tempfile.TemporaryDirectory() as directory, pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", f"{directory}/cache")
        root = write_team(Path(directory) / "team")
        run("render", "--offline", cwd=root)
        for _ in range(4):
            _apply_random_edit(files, data)
            for name, text in files.items():
                (root / name).write_text(text)
            assert_cache_is_transparent(root)


def test_cached_render_matches_uncached(team: Path, cache: Path) -> None:
    for number, flags in enumerate([["--no-cache"], [], []]):
        shutil.rmtree(team / "rendered")
        assert run("render", "--offline", *flags, cwd=team).status == 0
        if number == 0:
            assert not cache.exists()
            first = tree(team / "rendered")
        assert tree(team / "rendered") == first


def test_unchanged_files_are_neither_parsed_nor_validated(
    incident: Path, cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = check(incident)

    def fail(*_: object) -> None:
        raise AssertionError("a cached file was parsed again")

    monkeypatch.setattr("kagent_render.sources.discovery.read_objects", fail)
    monkeypatch.setattr("kagent_render.manifests.decoding._decode_primary", fail)
    assert check(incident) == before


def test_check_after_commit_builds_no_lock(
    committed: Path, cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    edit(committed / "lead.yaml", "You lead.", "You follow.")
    run("render", "--offline", cwd=committed)
    git(committed, "add", "--all")
    git(committed, "commit", "--message", "Change a prompt")
    expected = check(committed, "--no-cache")
    assert expected[0] == 0

    monkeypatch.delattr("kagent_render.compiler.lock.pin.pin_pair")
    assert check(committed) == expected


def _damage(change: Callable[[bytes], bytes]) -> Callable[[Path], object]:
    return lambda database: database.write_bytes(change(database.read_bytes()))


def _sql(*statements: str) -> Callable[[Path], None]:
    def execute(database: Path) -> None:
        with sqlite3.connect(database) as connection:
            for statement in statements:
                connection.execute(statement)
        connection.close()

    return execute


def _shuffle(database: Path) -> None:
    """Move each value to a different key."""
    with sqlite3.connect(database) as connection:
        rows = connection.execute("SELECT key, content FROM memo ORDER BY key").fetchall()
        moved = [(content, key) for (key, _), (_, content) in zip(rows, rows[1:] + rows[:1], strict=True)]
        connection.executemany("UPDATE memo SET content = ? WHERE key = ?", moved)
    connection.close()


def _replace_by_directory(database: Path) -> None:
    database.unlink()
    database.mkdir()


def _replace_by_link(database: Path) -> None:
    database.unlink()
    database.symlink_to("/nowhere/at/all")


DAMAGES: dict[str, Callable[[Path], object]] = {
    "empty": _damage(lambda _: b""),
    "truncated": _damage(lambda data: data[: len(data) // 2]),
    "not a database": _damage(lambda _: b"not a database" * 1000),
    "a flipped byte in every page": _damage(
        lambda data: b"".join(
            data[at : at + 2000] + bytes([data[at + 2000] ^ 1]) + data[at + 2001 : at + 4096]
            for at in range(0, len(data), 4096)
        )
    ),
    "another table": _sql("DROP TABLE memo", "CREATE TABLE memo (a, b)"),
    "text in place of bytes": _sql("UPDATE memo SET content = 'text'"),
    "bytes that are too short": _sql("UPDATE memo SET content = x'00'"),
    "other content": _sql("UPDATE memo SET content = content || x'00'"),
    "content of another key": _shuffle,
    "a directory": _replace_by_directory,
    "removed": lambda database: database.unlink(),
    "dangling symlink": _replace_by_link,
    "writable for others": lambda database: database.parent.chmod(0o777),
}


@pytest.mark.parametrize("damage", DAMAGES.values(), ids=DAMAGES)
def test_corrupt_cache_does_not_change_results(
    damage: Callable[[Path], object], incident: Path, cache: Path
) -> None:
    before = check(incident)
    damage(cache / _DATABASE)
    assert check(incident) == before
    assert check(incident) == before


@pytest.mark.parametrize(
    "damage", [DAMAGES["empty"], DAMAGES["not a database"]], ids=["empty", "not a database"]
)
def test_invalid_database_is_recreated(damage: Callable[[Path], object], incident: Path, cache: Path) -> None:
    check(incident)
    damage(cache / _DATABASE)
    check(incident)
    check(incident)
    with sqlite3.connect(cache / _DATABASE) as connection:
        assert connection.execute("SELECT count(*) FROM memo").fetchone()[0] > 0
    connection.close()


def test_oversized_database_does_not_change_results(
    incident: Path, cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = check(incident)
    monkeypatch.setattr("kagent_render.pipeline.cache._MAX_DATABASE_BYTES", 1)
    assert check(incident) == before


def test_works_if_cache_directory_cannot_be_created(team: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", "/proc/nowhere")
    assert_cache_is_transparent(team)


def test_cache_directory_is_private(team: Path, cache: Path) -> None:
    check(team)
    assert stat.S_IMODE((cache / _DATABASE).parent.stat().st_mode) == 0o700


def test_no_cache_does_not_create_directory(team: Path, cache: Path) -> None:
    check(team, "--no-cache")
    assert not cache.exists()


SECRETS = {
    "Secret": "apiVersion: v1\nkind: Secret\nmetadata: {namespace: team, name: s}\n"
    "stringData: {key: planted}\n",
    "Secret in a List": "apiVersion: v1\nkind: List\nitems:\n- apiVersion: v1\n  kind: Secret\n"
    "  metadata: {namespace: team, name: s}\n  data: {key: cGxhbnRlZA==}\n  stringData: {key: planted}\n",
    "SealedSecret": "apiVersion: bitnami.com/v1alpha1\nkind: SealedSecret\n"
    "metadata: {namespace: team, name: s}\nspec: {encryptedData: {key: planted}}\n",
    "ExternalSecret": "apiVersion: external-secrets.io/v1\nkind: ExternalSecret\n"
    "metadata: {namespace: team, name: s}\nspec: {target: {template: {data: {key: planted}}}}\n",
    "a literal that may be a credential": "apiVersion: kagent.dev/v1alpha2\nkind: ModelConfig\n"
    "metadata: {namespace: team, name: s}\nspec: {provider: OpenAI, model: m, openAI: "
    "{baseUrl: 'https://planted:planted@example.com'}}\n",
    "a file that is not YAML": "kind: Secret\napiVersion: kagent.dev/v1\ndata: [planted\n",
}


NEIGHBOUR = """\
apiVersion: v1
kind: ConfigMap
metadata: {{namespace: team, name: neighbour-{0}}}
data: {{text: next to {0}}}
"""


@pytest.mark.parametrize("text", SECRETS.values(), ids=SECRETS)
def test_files_with_secrets_are_not_cached(text: str, team: Path, cache: Path) -> None:
    (team / "secret.yaml").write_text(f"{text}---\n{NEIGHBOUR.format('a secret')}")
    (team / "none.yaml").write_text(NEIGHBOUR.format("none"))
    check(team)
    contents = b"".join(path.read_bytes() for path in (cache / _DATABASE).parent.iterdir())
    assert b"next to none" in contents
    for hidden in (b"next to a secret", b"planted", b"cGxhbnRlZA"):
        assert hidden not in contents


@pytest.mark.process
def test_concurrent_processes_share_cache(tmp_path: Path, cache: Path) -> None:
    cache_example_plugin()
    roots = [copy_example(tmp_path / f"root-{number}", rendered=False) for number in range(4)]
    command = [sys.executable, "-c", "from kagent_render.cli.main import main; main()", "render", "--offline"]
    running = [
        subprocess.Popen([*command, str(root)], stderr=subprocess.PIPE, env=os.environ) for root in roots
    ]
    assert [process.communicate()[1] and process.returncode for process in running] == [0] * len(roots)
    outputs = [tree(root / "rendered") for root in roots]
    assert outputs == [outputs[0]] * len(roots)
    assert_cache_is_transparent(roots[0])
