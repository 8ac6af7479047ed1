"""Check that `action.yml` matches its scripts and does not interpolate expressions into them."""

from __future__ import annotations

import re
from typing import Any

import yaml

from tests.docs.markdown import read_page

METADATA: Any = yaml.safe_load(read_page("action.yml"))
STEPS: list[dict[str, Any]] = METADATA["runs"]["steps"]


def test_each_step_runs_one_bundled_script() -> None:
    for step in STEPS:
        assert re.fullmatch(r'(python3 -I )?"\$GITHUB_ACTION_PATH/action/[\w.]+"', step["run"])
        assert step["shell"] == "bash"
        assert "uses" not in step


def test_action_fails_on_risk_by_default() -> None:
    assert METADATA["inputs"]["fail-on"]["default"] == "risk"


def test_each_input_reaches_the_scripts_under_its_own_name() -> None:
    provided = {
        item for step in STEPS for item in step.get("env", {}).items() if item[0].startswith("INPUT_")
    }
    names = set(METADATA["inputs"]) - {"diff"}
    assert provided == {
        (f"INPUT_{name.upper().replace('-', '_')}", f"${{{{ inputs.{name} }}}}") for name in names
    }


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
