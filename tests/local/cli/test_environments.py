"""`tools` keeps a shared pin only while its servers agree, and `run` never guesses the environment."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from kagent_apply.errors import ConfigError
from kagent_local.cli.defaults import open_project
from tests.apply.cli.calling import call
from tests.render.team import edit
from tests.render.tool_pins import PIN, SHARED_PIN, add_namespace, create_project, share_pin
from tests.running import tree
from tests.runtime.strict import SessionServer, session_server
from tests.teams_example import OVERLAY, copy_example

SHOP_PIN = ".kagent/tools/shop/cluster.yaml"


@pytest.fixture
def servers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[list[SessionServer]]:
    """The servers of `agent-team` and of `shop`, which have one current, shared pin."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / ".config"))
    monkeypatch.chdir(create_project(tmp_path))
    add_namespace(tmp_path, "shop")
    share_pin(tmp_path)
    with session_server() as first, session_server() as second:
        for directory, server in (("agents", first), ("shop", second)):
            edit(tmp_path / directory / "cluster.yaml", "https://cluster.example.com/mcp", server.url)
        assert call("tools", "pin").status == 0
        yield [first, second]


def list_pins() -> dict[str, bool]:
    """Return whether each pin has the tool `added`."""
    pins = tree(Path(".kagent"))
    return {f".kagent/{path}": b"name: added" in data for path, data in pins.items()}


@pytest.mark.parametrize(
    ("changed", "names", "expected"),
    [
        ([], ["shop/cluster"], {SHARED_PIN: False}),
        ([0, 1], [], {SHARED_PIN: True}),
        ([0, 1], ["_shared/cluster"], {SHARED_PIN: True}),
        ([1], [], {SHARED_PIN: False, SHOP_PIN: True}),
        ([0], ["cluster"], {SHARED_PIN: False, PIN: True}),
        ([0, 1], ["shop/cluster"], {SHARED_PIN: False, SHOP_PIN: True}),
    ],
)
def test_shared_pin_changes_only_if_all_its_servers_do(
    servers: list[SessionServer], changed: list[int], names: list[str], expected: dict[str, bool]
) -> None:
    for index in changed:
        servers[index].tools["added"] = {}
    assert call("tools", "check", *names).status == (1 if changed else 0)
    assert call("tools", "pin", *names).status == 0
    assert list_pins() == expected
    assert call("tools", "check", *names).status == 0


def test_pin_that_repeats_the_shared_one_is_reported_and_kept(servers: list[SessionServer]) -> None:
    servers[1].tools["added"] = {}
    assert "warning" not in call("tools", "pin").err
    servers[0].tools["added"] = {}
    result = call("tools", "pin")
    assert (result.status, SHOP_PIN in result.err) == (0, True)
    assert list_pins() == {SHARED_PIN: True, SHOP_PIN: True}


def test_no_pin_is_written_that_repeats_the_shared_one(servers: list[SessionServer]) -> None:
    servers[1].tools["added"] = {}
    assert call("tools", "pin").status == 0
    del servers[1].tools["added"]
    result = call("tools", "pin")
    assert (result.status, SHOP_PIN in result.err) == (0, True)
    assert list_pins() == {SHARED_PIN: False, SHOP_PIN: True}


@pytest.mark.usefixtures("servers")
def test_invalid_shared_pin_is_written_again() -> None:
    Path(SHARED_PIN).write_text("{}")
    assert call("tools", "pin").status == 0
    assert (list_pins(), call("tools", "check").status) == ({SHARED_PIN: False}, 0)


@pytest.mark.oracle
@pytest.mark.parametrize(
    ("agent", "is_broken", "expected"),
    [
        ("support-staging/helpdesk", False, "staging"),
        ("support-production/helpdesk", True, "production"),
        ("support-staging/helpdesk", True, "staging"),
        ("helpdesk", False, None),
        ("helpdesk", True, None),
        ("runtime/helpdesk", True, None),
        ("nobody", False, None),
    ],
)
def test_project_is_chosen_only_if_no_other_can_have_the_agent(
    tmp_path: Path, agent: str, is_broken: bool, expected: str | None
) -> None:
    teams = copy_example(tmp_path / "teams", "separate projects")
    if is_broken:
        teams.write({OVERLAY: {"resources": ["deleted.yaml"]}})
    if expected:
        assert open_project(teams.path, agent).path.name == expected
    else:
        with pytest.raises(ConfigError, match="2 projects"):
            open_project(teams.path, agent)


@pytest.mark.oracle
def test_run_reports_the_errors_of_the_project_that_has_the_agent(tmp_path: Path) -> None:
    teams = copy_example(tmp_path / "teams", "separate projects")
    teams.write({OVERLAY: {"resources": ["deleted.yaml"]}})
    done = call("run", "support-staging/helpdesk", "--path", str(teams.path), "-m", "Hi.")
    assert (done.status, "BuildFailed" in done.err) == (1, True)
