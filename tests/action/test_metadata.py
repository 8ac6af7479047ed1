"""Check that `action.yml` matches its scripts and does not interpolate expressions into them."""

from __future__ import annotations

import re
from typing import Any

import yaml

from tests.docs.markdown import read_page
from tests.support import REPOSITORY

METADATA: Any = yaml.safe_load(read_page("action.yml"))
STEPS: list[dict[str, Any]] = METADATA["runs"]["steps"]


def test_each_step_runs_one_bundled_script() -> None:
    for step in STEPS:
        assert re.fullmatch(r'"\$GITHUB_ACTION_PATH/action/(\w+)"', step["run"])
        assert step["shell"] == "bash"
        assert "uses" not in step


def test_action_fails_on_risk_by_default() -> None:
    assert METADATA["inputs"]["fail-on"]["default"] == "risk"


def test_inputs_match_variables_that_scripts_read() -> None:
    text = read_page("action.yml")
    assert all(f"inputs.{name} " in text for name in METADATA["inputs"])
    scripts = "".join(path.read_text() for path in sorted((REPOSITORY / "action").iterdir()))
    provided = {name for step in STEPS for name in step.get("env", {})}
    read = set(re.findall(r"\$\{?((?:INPUT|COMMENT|BASE|HEAD|PULL)_\w+)", scripts)) | {"COMMENT_AUTHOR"}
    assert read == provided - {"GH_TOKEN"}


def test_action_pins_the_tested_dependency_versions() -> None:
    def pins(name: str) -> set[str]:
        return set(re.findall(r"^(\S+==\S+)", read_page(name), re.MULTILINE))

    runtime, everything = pins("images/render/requirements.lock"), pins("requirements.lock")
    assert runtime < everything
    section = re.search(r"^dependencies = \[(.*?)^\]", read_page("pyproject.toml"), re.MULTILINE | re.DOTALL)
    assert section
    required = set(re.findall(r'^  "([\w-]+)', section[1], re.MULTILINE))
    assert required <= {pin.partition("==")[0] for pin in runtime}
    assert not re.search(r"https?://|/\w+/", read_page("images/render/requirements.lock"))
