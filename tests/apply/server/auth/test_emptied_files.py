"""Test what an emptied, missing or invalid token list or policy does to a running server."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from kagent_apply import Settings
from kagent_apply.errors import RequestError
from kagent_apply.model.errors import RefusedError
from kagent_apply.server.auth import files
from kagent_apply.server.auth.access import AccessControl, open_access_control
from kagent_apply.server.auth.files import InvalidFileError
from kagent_apply.server.auth.model import Caller, Credentials, Verb
from tests.apply.cli.real_server import get_probe
from tests.apply.revisions.harness import NAMESPACE
from tests.apply.server.a2a_agent import write_access_file
from tests.apply.server.auth.company import open_company, rule
from tests.apply.server.auth.helpers import FakeClock, WarningLog, replace_file
from tests.polling import wait_until
from tests.ports import free_port

TOKEN = "z" * 40
both_files = pytest.mark.parametrize("setting", ["tokens", "policy"])


class Gate:
    """The access control of a server that lets `ann` list, on a clock that the test advances."""

    def __init__(self, directory: Path) -> None:
        tokens = {"tokens": [{"subject": "ann", "token": TOKEN}]}
        policy = {"rules": [rule("list", subjects=["ann"])]}
        self.settings = Settings(
            tokens=write_access_file(directory / "tokens", kind="TokenList", spec=tokens),
            policy=write_access_file(directory / "policy", kind="AccessPolicy", spec=policy),
            audit=directory / "audit",
        )
        self.clock = FakeClock()
        self.warnings = WarningLog()
        self.access: AccessControl = open_access_control(self.settings, self.warnings, self.clock)

    def wait(self, seconds: int) -> None:
        """Let time pass without any request, while the server's job looks at the files."""
        for _ in range(seconds):
            self.clock.now += 1
            self.access.check_files()

    def admits(self) -> bool:
        try:
            caller = self.access.authenticator.authenticate(Credentials(bearer=TOKEN))
        except RefusedError:
            return False
        return self.access.authorizer.allows(caller, Verb.LIST, NAMESPACE)


@pytest.fixture
def gate(tmp_path: Path) -> Iterator[Gate]:
    opened = Gate(tmp_path)
    with closing(opened.access):
        yield opened


@both_files
@pytest.mark.parametrize("text", ["", "\r\n", "\ufeff# Gesperrt für alle\n", "---\n# kind: TokenList\n"])
def test_file_that_stays_empty_grants_nothing(gate: Gate, tmp_path: Path, setting: str, text: str) -> None:
    original = (tmp_path / setting).read_text()
    replace_file(tmp_path / setting, text)
    gate.wait(10)
    assert gate.admits()
    gate.wait(1)
    assert not gate.admits()
    assert gate.access.describe_failed_files() == f"cannot reload `{setting}`; see the server's log"

    gate.wait(30)
    assert len(gate.warnings.lines) == 2
    assert len((tmp_path / "audit").read_text().splitlines()) == 3  # Both files, and then the empty one.

    (tmp_path / setting).unlink()  # The last version, which stays in force, is now the empty one.
    gate.wait(1)
    assert not gate.admits()
    replace_file(tmp_path / setting, original)
    gate.wait(1)
    assert (gate.admits(), gate.access.describe_failed_files()) == (True, "")


@both_files
def test_each_save_gets_the_whole_wait(gate: Gate, tmp_path: Path, setting: str) -> None:
    for between in (tmp_path / setting).read_text(), "broken: [":
        replace_file(tmp_path / setting, "")
        gate.wait(9)
        gate.access.reload()
        assert gate.admits()
        replace_file(tmp_path / setting, between)
        gate.wait(1)
    replace_file(tmp_path / setting, "")
    gate.wait(9)
    assert gate.admits()


def test_empty_token_file_need_not_be_private(gate: Gate, tmp_path: Path) -> None:
    replace_file(tmp_path / "tokens", "", 0o644)
    gate.wait(11)
    assert not gate.admits()


def test_empty_policy_lets_no_creator_approve_alone(gate: Gate, tmp_path: Path) -> None:
    replace_file(tmp_path / "policy", "")
    gate.wait(11)
    assert gate.access.authorizer.needs_approver(NAMESPACE, "refund")
    assert not gate.access.authorizer.allows_anywhere(Caller("ann"), Verb.LIST)


@both_files
@pytest.mark.parametrize("text", [None, "{}", "spec: ["])
def test_missing_or_invalid_file_keeps_the_last_version(
    gate: Gate, tmp_path: Path, setting: str, text: str | None
) -> None:
    (tmp_path / setting).unlink()
    if text is not None:
        replace_file(tmp_path / setting, text)
    gate.wait(60)
    assert gate.admits()
    assert [name for name, file in gate.access.files.items() if file.has_failed] == [setting]


@both_files
def test_empty_file_is_refused_at_the_start(gate: Gate, tmp_path: Path, setting: str) -> None:
    replace_file(tmp_path / setting, "# nothing\n")
    with pytest.raises(InvalidFileError, match="no YAML document"):
        open_access_control(gate.settings, pytest.fail)


@pytest.mark.process
def test_idle_server_reports_failed_reloads_and_stays_ready(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(files, "_SAVE_SECONDS", 0)
    probes = f"127.0.0.1:{free_port()}"
    with open_company(tmp_path, metrics_listen=probes) as company:
        company.set_policy(rule("*", subjects=["rep"]))
        assert 'kagent_apply_reload_failed{setting="policy"} 0.0' in get_probe(probes, "/metrics")[1]
        replace_file(tmp_path / "policy", "spec: {rhubarb: [")
        replace_file(tmp_path / "tokens", "")
        (tmp_path / "keys").unlink()

        def read_problems() -> object:
            status, body = get_probe(probes, "/readyz")
            assert status == 200
            return json.loads(body)["problems"]

        expected = {"access": "cannot reload `tokens`, `keys` and `policy`; see the server's log"}
        wait_until(lambda: read_problems() == expected)
        for setting in "tokens", "oidc-jwks", "policy":
            assert (
                f'kagent_apply_reload_failed{{setting="{setting}"}} 1.0' in get_probe(probes, "/metrics")[1]
            )
        with pytest.raises(RequestError) as refused:
            company.client("rep").list_instances(NAMESPACE)
        assert refused.value.code == "UNAUTHENTICATED"
