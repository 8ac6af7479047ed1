"""Credentials in the repository or the environment never appear in messages, output or the cache."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.properties import credential_cases
from tests.properties.credential_cases import ENCODED, WORD
from tests.properties.repositories import write
from tests.running import run, tree

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

    from tests.properties.credential_cases import Files


COMMANDS = (
    ("render", "--verbose", "--keep-going"),
    ("render", "-o", "json"),
    ("check", "--strict", "--verbose", "-o", "json"),
    ("show", "team/runtime/agent", "--verbose"),
    ("show", "team/runtime/agent", "-o", "json"),
)

ENVIRONMENT = dict.fromkeys(
    (
        "AWS_ACCESS_KEY_ID",
        "AWS_SECRET_ACCESS_KEY",
        "AWS_SESSION_TOKEN",
        "OPENAI_API_KEY",
        "GITHUB_TOKEN",
        "GIT_ASKPASS",
        "KAGENT_CONFIG_JSON",
        "DOCKER_AUTH_CONFIG",
    ),
    WORD,
)


def plant(root: Path, files: Files) -> Path:
    texts = {path: text.replace("WORD", WORD).encode() for path, text in files.items()}
    return write(root, texts)


def command_outputs(root: Path, env: Mapping[str, str] | None = None) -> Iterator[tuple[str, str]]:
    """Run each command and yield it with its output."""
    for command in COMMANDS:
        result = run(*command, "--offline", cwd=root, env=env)
        yield " ".join(command), result.out + result.err


def contains_credential(text: str | bytes) -> bool:
    """Return whether the text contains the start of the credential, plain or in base64."""
    data = text if isinstance(text, bytes) else text.encode()
    return WORD[:12].encode() in data or ENCODED[:12].encode() in data


def assert_hidden(root: Path, cache: Path, env: Mapping[str, str] | None = None) -> None:
    for command, text in command_outputs(root, env):
        assert not contains_credential(text), f"{command}\n{text}"
    for directory in (root / "rendered", cache):
        assert [path for path, data in tree(directory).items() if contains_credential(data)] == []


HIDDEN = {
    f"{table}: {name}": files
    for table, cases in {
        "Secret": credential_cases.SECRETS,
        "broken": credential_cases.BROKEN,
        "address": credential_cases.ADDRESSES,
        "query": credential_cases.QUERIES,
        "literal": credential_cases.FAULTY_LITERALS,
        "key": credential_cases.LITERALS,
    }.items()
    for name, files in cases.items()
}


@pytest.mark.parametrize("files", HIDDEN.values(), ids=HIDDEN)
def test_a_planted_credential_is_neither_shown_nor_written(tmp_path: Path, cache: Path, files: Files) -> None:
    assert_hidden(plant(tmp_path, files), cache)


@pytest.mark.parametrize("files", credential_cases.ADDRESSES.values(), ids=credential_cases.ADDRESSES)
def test_url_with_user_information_is_rejected(tmp_path: Path, files: Files) -> None:
    assert run("render", "--offline", cwd=plant(tmp_path, files)).status in (1, 2)


def test_the_environment_is_neither_shown_nor_written(tmp_path: Path, cache: Path) -> None:
    root = plant(tmp_path, credential_cases.SECRETS["data in another file"])
    assert_hidden(root, cache, ENVIRONMENT)
    assert run("check", "--offline", cwd=root).status == 0


@pytest.mark.parametrize("name", credential_cases.LITERALS)
def test_a_suspicious_literal_is_written_with_a_warning_that_hides_it(tmp_path: Path, name: str) -> None:
    token = "9f2c4e7a1b3d5f60" * 2
    files = {path: text.replace("WORD", token) for path, text in credential_cases.LITERALS[name].items()}
    root = plant(tmp_path, files)
    result = run("render", "--offline", "--verbose", cwd=root)
    assert result.status == 0
    assert "CredentialLiteral" in result.err
    assert token not in result.err + result.out
    assert token in (root / "rendered/team/runtime/agent/revision.lock.yaml").read_text()
    strict = run("check", "--offline", "--strict", "-o", "json", cwd=root)
    assert strict.status == 1
    assert "CredentialLiteral" in {diagnostic["reason"] for diagnostic in strict.errors}
    assert token not in strict.out


def test_s3_failure_does_not_reveal_the_environment(tmp_path: Path) -> None:
    root = plant(tmp_path, credential_cases.UNREACHABLE)
    for command in COMMANDS[:3]:
        result = run(*command, cwd=root, env=ENVIRONMENT)
        assert result.status == 1
        assert not contains_credential(result.out + result.err), result.err
    assert {diagnostic["reason"] for diagnostic in result.errors} >= {"ArtifactFetchFailed"}, result.out
