"""Switching the target changes only the documented fields."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from kagent_render import load_revision
from kagent_render.compiler.targets import ateapi_v1
from tests.golden.both_targets import SOURCES, directory, pairs, read_lock, read_manifests
from tests.golden.differences import (
    MANIFEST,
    environment,
    is_below,
    leaves,
    shorten_service_names,
    strip_target_fields,
    value_at,
)
from tests.golden.rendering import NEW, OLD, REPOSITORIES, set_target
from tests.running import run, tree

Outputs = tuple[Path, Path]
"""The output of one repository for the older and for the newer target."""

PAIRS = [(name, pair) for name in SOURCES for pair in pairs(directory(name, OLD))]
each_pair = pytest.mark.parametrize(("name", "pair"), PAIRS, ids=[pair for _, pair in PAIRS])


def golden(name: str) -> Outputs:
    return directory(name, OLD), directory(name, NEW)


def boundaries(outputs: Outputs, pair: str) -> list[tuple[Any, Any]]:
    """Return the two targets' manifests for each boundary."""
    old, new = (read_manifests(output, pair) for output in outputs)
    assert list(old) == list(new)
    return [(old[path], new[path]) for path in old]


def check_lock(outputs: Outputs, pair: str) -> None:
    """Check that the locks differ only in the documented fields."""
    old, new = (read_lock(output, pair) for output in outputs)
    assert strip_target_fields(old) == strip_target_fields(new)
    assert (old["spec"]["target"], new["spec"]["target"]) == (OLD, NEW)
    assert old["spec"]["revision"] != new["spec"]["revision"]


def check_policy(outputs: Outputs, pair: str) -> None:
    """Check that the gateway sends the same Secrets that the older target puts in variables."""
    old, new = (load_revision(tree(output).get, pair).lock for output in outputs)
    for before, after in zip(old.sandboxes, new.sandboxes, strict=True):
        assert before.variables == after.variables
        assert not any(before.reaches.values())
        assert not after.secrets


def check_fields(outputs: Outputs, pair: str) -> None:
    """Check that every field is documented once and that moved fields keep their value."""
    for old, new in boundaries(outputs, pair):
        for value, fields in ((old, [row.old for row in MANIFEST]), (new, [row.new for row in MANIFEST])):
            for path in leaves(value):
                known = [field for field in fields if field and is_below(path, field)]
                assert len(known) == (0 if ".env" in path else 1), path
        for row in MANIFEST:
            if row.moved:
                assert value_at(old, row.old) == value_at(new, row.new), row.what


def check_environment(outputs: Outputs, pair: str) -> None:
    """Check that variables are identical, except credentials and those that the target adds."""
    given = {variable.name: variable.value for variable in ateapi_v1.VARIABLES}
    for old, new in boundaries(outputs, pair):
        before = environment(old["spec"]["containers"][0])
        after = environment(new["containers"][0])
        assert [found for found in after if found in before] == list(before)
        assert {found: after[found] for found in after if found not in before} == given
        for variable, value in before.items():
            expected = value if isinstance(value, str) else ateapi_v1.PLACEHOLDER
            assert shorten_service_names(after[variable]) == shorten_service_names(expected), variable


CHECKS = [check_lock, check_policy, check_fields, check_environment]


@each_pair
@pytest.mark.parametrize("check", CHECKS)
def test_pair_differs_only_in_documented_fields(check: Any, name: str, pair: str) -> None:
    check(golden(name), pair)


def test_golden_pairs_cover_every_kind_of_variable() -> None:
    manifests = [old for name, pair in PAIRS for old, _ in boundaries(golden(name), pair)]
    names = {variable for found in manifests for variable in environment(found["spec"]["containers"][0])}
    assert names >= {"KAGENT_CONFIG_JSON", "KAGENT_AGENT_CARD_JSON", "KAGENT_TOOLS_URL", "LOG_LEVEL"}
    assert any(variable.startswith("KAGENT_CREDENTIAL_") for variable in names)
    assert any("ANTHROPIC" in variable for variable in names)


@pytest.mark.parametrize("name", ["ten-trees-claude", "ten-trees-codex"])
def test_claude_and_codex_configuration_does_not_depend_on_the_target(name: str, tmp_path: Path) -> None:
    roots = [Path(shutil.copytree(REPOSITORIES / name, tmp_path / target)) for target in (OLD, NEW)]
    set_target(roots[0], OLD)
    for root in roots:
        assert run("render", "--offline", cwd=root).status == 0
    outputs = roots[0] / "rendered", roots[1] / "rendered"
    for pair in pairs(outputs[0]):
        for check in CHECKS:
            check(outputs, pair)


@pytest.mark.parametrize("name", SOURCES)
def test_only_actor_template_file_names_depend_on_the_target(name: str) -> None:
    old, new = ({path for path in tree(output) if "/actortemplates/" not in path} for output in golden(name))
    assert old == new
