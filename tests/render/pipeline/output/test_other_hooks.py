"""Test generated files with the real prettier and detect-secrets, at their default settings."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from kagent_render.common.formats.yaml_writer import dump_yaml
from tests.npm import npm_install
from tests.render.team import LOCK, edit, lock_spec
from tests.running import run
from tests.support import REPOSITORY, find_program

AWKWARD_LINES = ["trailing ", "tab\t", " leading", "return\r", "\x1b[0m", '"a" \\', "\u202e", "word " * 40]
GENERATED = [
    str(path.relative_to(REPOSITORY))
    for path in sorted(REPOSITORY.glob("examples/**/*.yaml"))
    if "rendered" in path.parts or path.parts[-4:-2] == (".kagent", "tools")
]


@pytest.mark.parametrize("awkward", AWKWARD_LINES)
def test_each_line_of_a_prompt_is_one_line_of_the_lock(team: Path, awkward: str) -> None:
    prompt = f"{awkward}\nStep 1\n  Step 2\n\n{awkward}\nStep 3\n"
    edit(team / "helper.yaml", "You are the helper.", json.dumps(prompt))
    assert run("render", cwd=team).status == 0
    assert prompt in [entry["systemPrompt"] for entry in lock_spec(team)["agents"].values()]
    assert [line.count("Step") for line in (team / LOCK).read_text().split("\n") if "Step" in line] == [
        1,
        1,
        1,
    ]

    command = [find_program("kubectl"), "kustomize", str((team / LOCK).parent)]
    built = yaml.safe_load_all(subprocess.check_output(command))
    assert lock_spec(team) in [value["spec"] for value in built]


@pytest.mark.server
def test_prettier_changes_nothing(tmp_path: Path) -> None:
    prompts = [{"text": f"{line}\nplain\n{line}\n"} for line in AWKWARD_LINES]
    (tmp_path / "awkward.yaml").write_text(dump_yaml({"prompts": prompts}))
    prettier = npm_install(REPOSITORY / "tests/oracles/prettier", "prettier") / "node_modules/.bin/prettier"
    command = [
        str(prettier),
        "--list-different",
        "awkward.yaml",
        *(str(REPOSITORY / path) for path in GENERATED),
    ]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert GENERATED
    assert (done.returncode, done.stdout) == (0, ""), done.stderr


@pytest.mark.process
def test_detect_secrets_reports_only_a_source() -> None:
    source = "examples/oncall/agents/assistant.yaml"  # Its `apiKeySecret` shows that the scan works.
    command = [sys.executable, "-m", "detect_secrets", "scan", source, *GENERATED]
    assert list(json.loads(subprocess.check_output(command, cwd=REPOSITORY))["results"]) == [source]
