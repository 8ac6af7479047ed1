"""Test the container's command line."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render import Project
from tests.render.compiler.targets.shop import CLAUDE, CODEX, IMAGE, PAIR, Overrides, write_shop
from tests.support import REPOSITORY


def workload(**fields: Any) -> Overrides:
    return {"runtime": {"workload": {"image": IMAGE, **fields}}}


def container(root: Path, layer: Overrides) -> Any:
    (text,) = (
        Project.open(write_shop(root, layer, target="ateapi/v1")).plan().revision(PAIR).manifests.values()
    )
    manifest = yaml.safe_load(text)
    return manifest["spec"]["containers"][0]


@pytest.mark.parametrize("variant", [{}, CLAUDE, CODEX], ids=["kagent", "claude", "codex"])
def test_default_is_the_entrypoint_of_our_image(tmp_path: Path, variant: Overrides) -> None:
    (program,) = container(tmp_path, variant)["command"]
    assert f'ENTRYPOINT ["{program}"]' in (REPOSITORY / "images/runtime/Containerfile").read_text()


def test_harness_overrides_the_command(tmp_path: Path) -> None:
    layer = workload(command=["/agent"], args=["-v"])
    separate = container(tmp_path, layer)
    assert (separate["command"], separate["args"]) == (["/agent"], ["-v"])


@pytest.mark.parametrize(
    ("layer", "expected"),
    [
        (
            workload(image=IMAGE.replace("runtime", "kagent-dev/kagent/golang-adk")),
            ("error", "spec.workload.image"),
        ),
        (workload(args=["a" * 4097]), ("error", "spec.workload.args[0]")),
    ],
)
def test_reports_a_container_that_cannot_start(
    tmp_path: Path, layer: Overrides, expected: tuple[str, str]
) -> None:
    plan = Project.open(write_shop(tmp_path, layer, target="ateapi/v1")).plan()
    assert [(diagnostic.severity.value, diagnostic.field) for diagnostic in plan.diagnostics] == [expected]
