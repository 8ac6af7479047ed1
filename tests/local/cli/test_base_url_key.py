"""A `--base-url` gets a model's key from `--secrets` only if both options were given in one command."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from kagent_local.conformance.model import ModelRequest, scripted_model
from kagent_local.preview.session import list_conversations
from tests.apply.cli.calling import call
from tests.apply.cli.real_server import running
from tests.git_repositories import commit_all
from tests.running import run

pytestmark = pytest.mark.process

KEY = "made-up-provider-key"
TOGETHER = "--base-url {url}/gateway/v1 --secrets ../keys.yaml"


@dataclass(frozen=True)
class Laptop:
    """A project with an OpenAI model, two files with its key, and a server that answers at every path."""

    project: Path
    url: str
    requests: list[ModelRequest]

    def split(self, command: str) -> list[str]:
        return shlex.split(command.format(url=self.url))

    def execute(self, command: str) -> None:
        done = call(*self.split(command))
        assert done.status == 0, done.err

    @property
    def got_key(self) -> bool:
        return KEY in str(self.requests[-1].headers)


@pytest.fixture
def laptop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Laptop]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    assert run("init", "project", "--target", "ateapi/v1", cwd=tmp_path).status == 0
    monkeypatch.chdir(tmp_path / "project")
    secret = {"kind": "Secret", "metadata": {"name": "model-credentials"}, "stringData": {"token": KEY}}
    for name in "keys.yaml", "other.yaml":
        (tmp_path / name).write_text(json.dumps(secret))
    with scripted_model(lambda _: "Done.") as model:
        yield Laptop(tmp_path / "project", model.origin, model.requests)


@pytest.mark.parametrize(
    ("saved", "options", "gets_key"),
    [
        (["--base-url {url}/local/v1"], "--secrets ../keys.yaml", False),
        (["--secrets ../keys.yaml"], "--base-url {url}/local/v1", False),
        (["--base-url {url}/local/v1", "--secrets ../keys.yaml"], "", False),
        ([TOGETHER], "--base-url {url}/local/v1", False),
        ([TOGETHER], "--secrets ../other.yaml", False),
        ([TOGETHER, "--model small"], "", True),
        (["--base-url {url}/local/v1"], TOGETHER, True),
    ],
    ids=[
        "saved URL",
        "saved file",
        "saved apart",
        "other URL",
        "other file",
        "saved together",
        "given together",
    ],
)
def test_run(laptop: Laptop, saved: list[str], options: str, gets_key: bool) -> None:
    for each in saved:
        laptop.execute(f"defaults {each}")
    laptop.execute(f"run {options} -m Hello")
    assert laptop.got_key is gets_key


def test_conversation_remembers_the_url_and_the_file(laptop: Laptop) -> None:
    laptop.execute(f"run {TOGETHER} -m Hello")
    laptop.execute("run --continue --secrets ../keys.yaml -m Again")
    assert laptop.got_key
    laptop.execute("run --continue --secrets ../other.yaml -m Again")
    assert not laptop.got_key


def test_conversation_of_an_earlier_release_continues_without_the_key(laptop: Laptop) -> None:
    laptop.execute(f"run {TOGETHER} -m Hello")
    (directory,) = list_conversations(laptop.project)
    record = json.loads((directory / "conversation.json").read_text())
    del record["key_grant"]
    (directory / "conversation.json").write_text(json.dumps(record))
    laptop.execute("run --continue --secrets ../keys.yaml -m Again")
    assert (laptop.got_key, laptop.requests[-1].texts("user")) == (False, ["Hello", "Again"])


@pytest.mark.parametrize(
    ("saved", "options", "gets_key"),
    [
        ("--base-url {url}/local/v1", "--secrets ../keys.yaml", False),
        ("--base-url {url}/local/v1", TOGETHER, True),
        (TOGETHER, "", True),
    ],
    ids=["saved URL", "given together", "saved together"],
)
def test_serve(laptop: Laptop, tmp_path: Path, saved: str, options: str, gets_key: bool) -> None:
    assert run("render", "--offline", cwd=laptop.project).status == 0
    commit_all(laptop.project)
    laptop.execute(f"defaults {saved}")
    with running(tmp_path / "server", f"--repo={laptop.project}", *laptop.split(options)) as server:
        assert server.call("create", "assistant").status == 0
        assert server.call("send", "assistant", "Hello").out == "Done.\n"
    assert laptop.got_key is gets_key
