"""Compare `PairConfigMap` with the output of real kustomize versions."""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from kagent_render.common.diagnostics.model import PairRef
from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.compiler.output.configmap import PairConfigMap
from kagent_render.compiler.output.plan import Files, OutputPlan, pair_files, plan_output
from kagent_render.pipeline.disk import DiskOutput
from kagent_render.pipeline.sync import write_plan
from tests.compiler.output.hostile import ESCAPED, contents
from tests.compiler.output.outputs import packaged_output
from tests.support import find_program, go_tool

Build = Callable[[Path], list[Any]]
PACKAGE = "sigs.k8s.io/kustomize/kustomize/v5"


def kubectl(directory: Path) -> list[Any]:
    return _objects(find_program("kubectl"), "kustomize", str(directory))


def _objects(*command: str) -> list[Any]:
    result = subprocess.run(command, capture_output=True, check=False)
    assert result.returncode == 0, result.stderr.decode()
    return [document.value for document in read_yaml(result.stdout)]  # PyYAML rejects an unquoted `=`.


@pytest.fixture(
    scope="module",
    params=[
        pytest.param("kubectl", marks=pytest.mark.server),
        pytest.param("v5.8.1", marks=pytest.mark.oracle),
        pytest.param("v5.5.0", marks=pytest.mark.oracle),
    ],
)
def build(request: pytest.FixtureRequest) -> Build:
    if request.param == "kubectl":
        return kubectl
    tool = str(go_tool(PACKAGE, request.param))
    return lambda directory: _objects(tool, "build", str(directory))


def write_to_disk(root: Path, plan: OutputPlan) -> Path:
    with DiskOutput(root, "rendered") as output:
        write_plan(plan, output)
    return root / "rendered"


def by_identity(objects: Iterator[Any] | list[Any]) -> dict[tuple[str, str, str], Any]:
    found: dict[tuple[str, str, str], Any] = {}
    for value in objects:
        identity = (value["kind"], value["metadata"]["namespace"], value["metadata"]["name"])
        assert identity not in found
        found[identity] = value
    return found


def config_maps(outputs: list[tuple[PairRef, Files]]) -> dict[tuple[str, str, str], Any]:
    packaged = (
        PairConfigMap(pair, {path: text for path, text in files.items() if path != "kustomization.yaml"})
        for pair, files in outputs
    )
    return by_identity(read_yaml(it.text)[0].value for it in packaged)


def test_config_maps_match_kustomize(tmp_path: Path, build: Build) -> None:
    outputs = [
        packaged_output("a", "py", "one", "v2"),
        packaged_output("a", "py", "two", "v1 ${X}"),
        packaged_output("b", "b-c", "a", "v1"),
        packaged_output("b", "c", "a-b", "v1"),
    ]
    assert by_identity(build(write_to_disk(tmp_path, plan_output(outputs)))) == config_maps(outputs)


@pytest.mark.oracle
@settings(max_examples=15, phases=[Phase.generate])  # each example runs a program
@given(st.lists(contents(), min_size=20, max_size=20))
def test_config_map_preserves_arbitrary_text(
    tmp_path_factory: pytest.TempPathFactory, build: Build, texts: list[bytes]
) -> None:
    texts = [text for text in texts if not ESCAPED.search(text.decode())]
    pairs = {PairRef("a", "py", f"t{number}"): text for number, text in enumerate(texts)}
    outputs: list[tuple[PairRef, Files]] = [
        (pair, pair_files(pair, text, {f"{pair.template}-py-{'0' * 12}": text}, packaged=True))
        for pair, text in pairs.items()
    ]
    plan = plan_output(outputs)
    assert by_identity(build(write_to_disk(tmp_path_factory.mktemp("texts"), plan))) == config_maps(outputs)
