"""Test the container's command line on both Substrate targets."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render import Project
from tests.render.compiler.targets.shop import CLAUDE, CODEX, IMAGE, PAIR, Overrides, write_shop
from tests.support import REPOSITORY

PAUSE: Overrides = {"config": {"substrate": {"pauseImage": IMAGE}}, "clerk": {"egressPolicyRefs": None}}


def workload(**fields: Any) -> Overrides:
    return {"runtime": {"workload": {"image": IMAGE, **fields}}}


def container(root: Path, target: str, layer: Overrides) -> Any:
    (text,) = (
        Project.open(write_shop(root, PAUSE, layer, target=target)).plan().revision(PAIR).manifests.values()
    )
    manifest = yaml.safe_load(text)
    return manifest["spec"]["containers"][0]


@pytest.mark.parametrize("target", ["ateapi/v1", "ate.dev/v1alpha1"])
@pytest.mark.parametrize("variant", [{}, CLAUDE, CODEX], ids=["kagent", "claude", "codex"])
def test_default_is_the_entrypoint_of_our_image(tmp_path: Path, target: str, variant: Overrides) -> None:
    (program,) = container(tmp_path, target, variant)["command"]
    assert f'ENTRYPOINT ["{program}"]' in (REPOSITORY / "images/runtime/Containerfile").read_text()


def test_harness_overrides_the_command(tmp_path: Path) -> None:
    layer = workload(command=["/agent"], args=["-v"])
    separate = container(tmp_path, "ateapi/v1", layer)
    assert (separate["command"], separate["args"]) == (["/agent"], ["-v"])
    assert container(tmp_path, "ate.dev/v1alpha1", layer)["command"] == ["/agent", "-v"]


@pytest.mark.parametrize(
    ("target", "layer", "expected"),
    [
        ("ate.dev/v1alpha1", workload(args=["-v"] * 64), ("error", "spec.workload.args")),
        (
            "ate.dev/v1alpha1",
            workload(image=IMAGE.replace("runtime", "kagent-dev/kagent/golang-adk")),
            ("error", "spec.workload.image"),
        ),
        (
            "ateapi/v1",
            workload(image=IMAGE.replace("runtime", "kagent-dev/kagent/golang-adk")),
            ("error", "spec.workload.image"),
        ),
        ("ateapi/v1", workload(args=["a" * 4097]), ("error", "spec.workload.args[0]")),
    ],
)
def test_reports_a_container_that_cannot_start(
    tmp_path: Path, target: str, layer: Overrides, expected: tuple[str, str]
) -> None:
    settings = PAUSE if target == "ate.dev/v1alpha1" else {}
    plan = Project.open(write_shop(tmp_path, settings, layer, target=target)).plan()
    assert [(diagnostic.severity.value, diagnostic.field) for diagnostic in plan.diagnostics] == [expected]
