"""Check the output directory and retention sections of docs/reference/lock.md."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml

from kagent_render.diagnostics.model import PairRef
from kagent_render.output.plan import PairOutput, plan_output
from tests.docs.console import console_commands, matches_output, run_command
from tests.docs.markdown import code_blocks, read_page, sections
from tests.running import copy_example, run, tree
from tests.source.git_repositories import git
from tests.support import REPOSITORY

_PAGE = read_page("docs/reference/lock.md")
_PLUGINS = REPOSITORY / "examples" / "plugins"
_LOCK = "rendered/agent-team/python-runtime/incident-researcher/revision.lock.yaml"


@pytest.fixture
def repository(tmp_path: Path) -> Path:
    root = copy_example(tmp_path / "repository")
    git(root, "init", "--quiet")
    git(root, "add", ".")
    git(root, "commit", "--quiet", "--message", "start")
    return root


@pytest.mark.parametrize("packaged", [False, True])
def test_git_attributes_table(packaged: bool) -> None:
    listed = re.findall(r"^\| `([^`]+)` \|", sections(_PAGE, 3)["Git attributes"], re.MULTILINE)
    output = PairOutput(PairRef("team", "runtime", "agent"), b"", {}, packaged=packaged)
    written = plan_output([output]).attributes[".gitattributes"].decode()
    assert written.splitlines()[1:] == (listed if packaged else listed[:-1])


def test_packaged_kustomization_example() -> None:
    (shown,) = (block.text for block in code_blocks(_PAGE, "yaml") if "configMapGenerator" in block.text)
    pair, manifest = PairRef("team", "py", "planner"), {"planner-py-0123456789ab": b""}
    files = plan_output([PairOutput(pair, b"", manifest, packaged=True)]).files
    assert files["team/py/planner/kustomization.yaml"].decode() == shown


def test_layout_covers_every_example_file(repository: Path) -> None:
    shown = [line.split()[0] for line in code_blocks(_PAGE)[0].text.splitlines()[1:]]
    outputs = [repository / "rendered", _PLUGINS / "rendered"]
    patterns = [re.escape(path) for path in shown if not path.endswith("/")]
    documented = re.compile("|".join(re.sub(r"<[a-z]+>", r"[^/]+", pattern) for pattern in patterns))
    assert [path for output in outputs for path in tree(output) if not documented.fullmatch(path)] == []


def test_prune_example(tmp_path: Path) -> None:
    run("init", ".", cwd=tmp_path)
    git(tmp_path, "init", "--quiet", ".")
    for model in ("gpt-6.1-terra", "gpt-6.2-sol"):
        path = tmp_path / "agents/assistant.yaml"
        path.write_text(re.sub("model: .*", f"model: {model}", path.read_text()))
        run("render", cwd=tmp_path)
        git(tmp_path, "add", "--all")
        git(tmp_path, "commit", "--quiet", "--message", model)
    steps = list(console_commands(_PAGE, "prune"))
    assert steps
    for command, expected in steps:
        status, actual = run_command(command, tmp_path)
        assert status == 0
        assert matches_output(expected, actual), actual


def test_in_use_example_retains_actor_template(repository: Path) -> None:
    shown = {
        block.path: block.text for block in code_blocks(read_page("docs/reference/manifests.md"), "yaml")
    }
    in_use = shown[".kagent/in-use/agent-team.yaml"]
    before = yaml.safe_load((repository / _LOCK).read_text())["spec"]
    (name,) = (boundary["actorTemplate"] for boundary in before["boundaries"])
    (example,) = yaml.safe_load(in_use)["spec"]["actorTemplates"]
    template = repository / "agents" / "specialists.yaml"
    template.write_text(template.read_text().replace("Investigate the available", "Investigate all"))
    (repository / ".kagent" / "in-use").mkdir()
    (repository / ".kagent" / "in-use" / "agent-team.yaml").write_text(in_use.replace(example, name))
    assert run("render", "--offline", cwd=repository).status == 0
    after = yaml.safe_load((repository / _LOCK).read_text())["spec"]
    assert after["retained"] == [{"revision": before["revision"], "actorTemplates": [name]}]
    assert (repository / _LOCK).with_name("actortemplates").joinpath(f"{name}.yaml").exists()
