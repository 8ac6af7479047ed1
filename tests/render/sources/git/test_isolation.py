"""Test that settings and variables cannot make `git` run a program, or use what it should not."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from kagent_render.common.trust import TRUST_VARIABLE
from kagent_render.sources.git.access import GitConnection
from kagent_render.sources.git.command import GitRunner
from kagent_render.sources.git.errors import GitFetchError
from kagent_render.sources.git.plumbing import list_conflicts, list_index
from kagent_render.sources.git.work_tree import list_converted_files, list_files
from tests.git_repositories import commit_files, git, stage_files

URL = "https://git.example/skills"
READERS: dict[str, Callable[[Path], object]] = {
    "index": list_index,
    "conflicts": lambda path: list_conflicts(path, resolved=True),
    "files": list_files,
    "line endings": lambda path: list_converted_files(path, ""),
}


@pytest.mark.parametrize("read", READERS.values(), ids=READERS)
def test_reading_a_clone_does_not_run_its_monitor(tmp_path: Path, read: Callable[[Path], object]) -> None:
    stage_files(tmp_path, {"empty.yaml": b""})  # An empty file makes `list_index` run a second command.
    git(tmp_path, "config", "core.fsmonitor", "touch ran; false")
    read(tmp_path)
    assert not (tmp_path / "ran").exists()


@pytest.mark.parametrize(
    ("variable", "path"),
    [("GIT_INDEX_FILE", "index"), ("GIT_OBJECT_DIRECTORY", "objects"), ("GIT_COMMON_DIR", "")],
)
def test_variable_of_a_hook_does_not_lead_to_another_repository(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, variable: str, path: str
) -> None:
    stage_files(tmp_path, {"a.yaml": b"ours"})
    git(tmp_path, "init", "--bare", "other")
    monkeypatch.setenv(variable, str(tmp_path / "other" / path))
    assert GitRunner(tmp_path).run("cat-file", "blob", ":a.yaml").text == "ours"


@pytest.mark.parametrize("default", ["refs/remotes/origin/HEAD", "refs/heads/master"])
def test_ignore_rules_of_the_default_branch_count_under_any_name(tmp_path: Path, default: str) -> None:
    git(tmp_path, "update-ref", default, commit_files(tmp_path, {".gitignore": b"prod.env"}))
    commit_files(tmp_path, {".gitignore": b""})
    (tmp_path / "prod.env").touch()
    (tmp_path / "new.yaml").touch()
    assert list_files(tmp_path) == ({".gitignore"}, {"new.yaml"})


def test_download_reads_no_configuration_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "git").mkdir()
    (tmp_path / "git/config").write_text("[http]\nextraHeader = Private-Token: tulip\n")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    # The same file also stands in for `/etc/gitconfig`.
    environment = GitConnection(URL, []).environment([]) | {"GIT_CONFIG_SYSTEM": str(tmp_path / "git/config")}
    assert b"tulip" not in subprocess.check_output(["git", "config", "--list"], env=environment)


def list_passed_settings(key: str) -> list[str]:
    """List the settings that a download gets if the user has set `key`."""
    environment = GitConnection(URL, [(key, "true")]).environment([])
    return [value for name, value in environment.items() if name.startswith("GIT_CONFIG_KEY_")]


@pytest.mark.parametrize("key", ["http.pinnedpubkey", "http.sslversion", "http.sslcipherlist"])
def test_download_keeps_the_restrictions_on_tls(key: str) -> None:
    assert key in list_passed_settings(key)


@pytest.mark.parametrize("key", ["http.sslcert", "http.cookiefile", "http.emptyauth"])
def test_login_setting_applies_only_to_a_trusted_server(monkeypatch: pytest.MonkeyPatch, key: str) -> None:
    assert key not in list_passed_settings(key)
    monkeypatch.setenv(TRUST_VARIABLE, URL)
    assert key in list_passed_settings(key)


@pytest.mark.parametrize("setting", ["all_proxy", "http.proxy"])
def test_password_for_localhost_does_not_pass_a_proxy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, setting: str
) -> None:
    for name in list(os.environ):
        if name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    (tmp_path / "netrc").write_text("machine localhost login user password tulip\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    url, proxy = "http://localhost/skills", "http://proxy.example"
    assert GitConnection(url, []).log_in()

    if setting == "all_proxy":
        monkeypatch.setenv(setting, proxy)
    with pytest.raises(GitFetchError, match="TLS"):
        GitConnection(url, [(setting, proxy)] if setting == "http.proxy" else []).log_in()


@pytest.mark.parametrize(
    ("base", "rest"),
    [("git@git.example", ".attacker.example:22/skills"), ("https://mirror.example/team/", "%2e%2e/skills")],
    ids=["longer host", "encoded parent"],
)
def test_url_cannot_escape_a_rewrite_rule(base: str, rest: str) -> None:
    with pytest.raises(GitFetchError, match="insteadOf"):
        GitConnection(URL + rest, [(f"url.{base}.insteadof", URL)])
