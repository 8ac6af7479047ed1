from __future__ import annotations

from pathlib import Path

import pytest

from tests.cli.platform import CONFIG, DIRECTORY, KEEPER, PROBE
from tests.running import run

TOKEN = "plain-words-as-a-token"
TOKEN_LOCATIONS = {
    "a config in quotes": "  config: 'platforms: {slack: {token: TOKEN}}'\n",
    "a config in a block": "  config: |\n    platforms: {slack: {token: TOKEN}}\n",
    "a variable in one line": "  env: [{name: API_TOKEN, value: TOKEN}]\n",
    "a variable in lines": "  env:\n  - value: TOKEN\n    name: API_TOKEN\n",
    "the agent's own variables": "  deployment: {podAnnotations: {a: b}, env: [{name: A, value: TOKEN}]}\n",
}


@pytest.fixture(params=list(TOKEN_LOCATIONS.values()), ids=list(TOKEN_LOCATIONS))
def edited_token(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A rendered project in which a literal token has since been edited."""
    place: str = request.param.replace(": TOKEN", f": {TOKEN}")
    agent, probe = (KEEPER + place, PROBE) if "deployment" in place else (KEEPER, PROBE + place)
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    (tmp_path / "lab.yaml").write_text(f"{agent}---\n{probe}")
    assert TOKEN in (tmp_path / "lab.yaml").read_text()
    run("render", "--offline", cwd=tmp_path)
    text = (tmp_path / "lab.yaml").read_text()
    (tmp_path / "lab.yaml").write_text(text.replace(TOKEN, f"{TOKEN}-2"))
    return tmp_path


@pytest.mark.parametrize("flags", [[], ["-v", "--strict"], ["-o", "json"]], ids=["text", "all", "json"])
def test_stale_lock_report_does_not_leak_literals(edited_token: Path, flags: list[str]) -> None:
    result = run("check", "--frozen", *flags, cwd=edited_token)
    assert result.status == 1
    assert "LockStale" in result.out + result.err
    assert TOKEN not in result.out + result.err


def test_drift_report_does_not_leak_literals(tmp_path: Path) -> None:
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    (tmp_path / "lab.yaml").write_text(f"{KEEPER}---\n{PROBE}{TOKEN_LOCATIONS['a variable in lines']}")
    run("render", "--offline", cwd=tmp_path)
    gateway = tmp_path / DIRECTORY.replace("ops", "lab").replace("platform-agent", "keeper") / "gateway.yaml"
    gateway.write_text(gateway.read_text().replace("value: TOKEN", f"value: {TOKEN}"))
    result = run("check", "--frozen", cwd=tmp_path)
    assert "OutputDrift" in result.err
    assert TOKEN not in result.err
