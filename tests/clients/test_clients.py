"""Test the snippet and the table in docs/guides/clients.md, with the URL that `serve` prints."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.apply.agents.assistant import commit_assistant
from tests.apply.cli.real_server import running
from tests.apply.server.a2a_agent import TOKENS, write_access_file
from tests.docs.markdown import code_blocks, read_page
from tests.npm import npm_install
from tests.support import TESTS, find_program
from tests.venvs import venv_install

pytestmark = pytest.mark.oracle
LARGE = pytest.mark.skipif("KAGENT_TEST_CLIENTS" not in os.environ, reason="run `make test-clients`")

MESSAGES = ("read", "read", "delete", "yes", "approve")
QUESTION = "Answer `approve` or `deny`."


@pytest.fixture(scope="module")
def environment(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    directory = tmp_path_factory.mktemp("clients")
    spec = {"tokens": [{"subject": "ann", "token": TOKENS["ann"]}]}
    write_access_file(directory / "tokens.yaml", kind="TokenList", spec=spec)
    with (
        commit_assistant(directory),
        running(directory, "--repo=repo", "--tokens=tokens.yaml", "--secrets=secrets.yaml") as server,
    ):
        yield {
            "AGENT_URL": server.until(r"http://\S+/NAME/?").replace("NAMESPACE/NAME", "agent-team/assistant"),
            "AGENT_TOKEN": TOKENS["ann"],
            "HOME": str(directory),
            "OTEL_SDK_DISABLED": "true",
            "CREWAI_DISABLE_TELEMETRY": "true",
        }
        assert "Traceback" not in server.log_text


def run_client(name: str, environment: dict[str, str], stdin: str = "") -> list[list[str]]:
    source = Path(__file__).parent / name
    command = [str(venv_install(source, name)), str(source / "client.py"), *MESSAGES]
    output = subprocess.check_output(
        command, input=stdin, env=environment, cwd=environment["HOME"], text=True, timeout=600
    )
    return [json.loads(line) for line in output.splitlines()]


def assert_one_conversation(replies: list[str]) -> None:
    first, second, asked, asked_again, approved = replies
    assert (first, second) == ("One moment.\n\nTurn 1: read.", "One moment.\n\nTurn 2: read.")
    assert QUESTION in asked
    assert QUESTION in asked_again
    assert approved == "One moment.\n\nTurn 3: delete."


def assert_separate_conversations(replies: list[str]) -> None:
    assert replies[:2] == ["One moment.\n\nTurn 1: read."] * 2
    assert replies[-1] == "Turn 1: approve."


def test_google_adk(environment: dict[str, str]) -> None:
    (snippet,) = code_blocks(read_page("docs/guides/clients.md"), "python")
    as_agent, as_tool, as_sub_agent = run_client("google-adk", environment, snippet.text)
    assert_one_conversation(as_agent)
    assert_separate_conversations(as_tool)
    assert_one_conversation(as_sub_agent)  # Its parent says `approve` in every turn, to no effect.


@pytest.mark.parametrize("name", ["a2a-0.3", pytest.param("agent-framework", marks=LARGE)])
def test_with_and_without_streaming(name: str, environment: dict[str, str]) -> None:
    sent, streamed = run_client(name, environment)
    assert_one_conversation(sent)
    assert_one_conversation(streamed)


@LARGE
def test_strands(environment: dict[str, str]) -> None:
    assert_separate_conversations(*run_client("strands", environment))


@LARGE
def test_crewai(environment: dict[str, str]) -> None:
    assert_one_conversation(*run_client("crewai", environment))


def test_javascript_sdk(environment: dict[str, str]) -> None:
    program = Path(__file__).with_name("client.js").read_text()
    command = [find_program("node"), "--input-type=module", "--eval", program, *MESSAGES]
    installed = npm_install(TESTS / "oracles/a2a-js", "the A2A SDK")
    assert_one_conversation(
        json.loads(subprocess.check_output(command, env=environment, cwd=installed, timeout=600))
    )
