"""Test that real kustomize passes the text in rendered objects through unchanged."""

from __future__ import annotations

import subprocess

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.common.formats.yaml_writer import dump_yaml
from kagent_render.compiler.output.plan import kustomization_text
from tests.render.compiler.output.hostile import ESCAPED, contents
from tests.support import find_program


@pytest.mark.oracle
@settings(max_examples=15, phases=[Phase.generate])  # each example runs a program
@given(st.lists(contents(), min_size=20, max_size=20))
def test_objects_keep_arbitrary_text(tmp_path_factory: pytest.TempPathFactory, texts: list[bytes]) -> None:
    prompts = [text.decode() for text in texts if not ESCAPED.search(text.decode())]
    value = {"apiVersion": "a/v1", "kind": "Lock", "metadata": {"name": "a"}, "spec": {"prompts": prompts}}
    directory = tmp_path_factory.mktemp("texts")
    (directory / "lock.yaml").write_text(dump_yaml(value))
    (directory / "kustomization.yaml").write_text(kustomization_text(["lock.yaml"]))
    built = subprocess.check_output([find_program("kustomize"), "build", directory])
    assert read_yaml(built)[0].value == value
