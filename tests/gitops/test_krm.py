"""Run the KRM function with the real kustomize, as a generator and as a transformer."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.cli.team import CONFIG, FILES, edit, switch_to_ateapi, write_team
from tests.running import run
from tests.support import REPOSITORY, go_tool

pytestmark = pytest.mark.oracle

FUNCTION = "\n".join(
    [
        "metadata:",
        "  name: agents",
        "  annotations:",
        "    config.kubernetes.io/function: 'exec: {path: ./fn}'",
    ]
)
SOURCES = [name for name in FILES if name != "kagent-render.yaml"]


def build(directory: Path) -> subprocess.CompletedProcess[str]:
    """Run `kustomize build` with exec functions enabled."""
    kustomize = go_tool("sigs.k8s.io/kustomize/kustomize/v5", "v5.8.1")
    return subprocess.run(
        [str(kustomize), "build", "--enable-alpha-plugins", "--enable-exec", str(directory)],
        capture_output=True,
        text=True,
        env={**os.environ, "PYTHONPATH": str(REPOSITORY)},
    )


def objects(text: str) -> dict[tuple[str, str], Any]:
    """Index the objects in a YAML stream by kind and name."""
    return {(value["kind"], value["metadata"]["name"]): value for value in yaml.safe_load_all(text)}


@pytest.fixture
def overlay(tmp_path: Path) -> Path:
    """Create a directory with a rendered project and a script that runs the function."""
    team = write_team(tmp_path / "overlay" / "team")
    assert run("render", cwd=team).status == 0
    program = tmp_path / "overlay" / "fn"
    program.write_text(f"#!/bin/sh\nexec {sys.executable} -m kagent_render krm\n")
    program.chmod(0o755)
    return tmp_path / "overlay"


def configure(overlay: Path, kustomization: str, function: str) -> None:
    (overlay / "kustomization.yaml").write_text(kustomization)
    (overlay / "function.yaml").write_text(function)


def as_generator(overlay: Path) -> None:
    head = "apiVersion: render.kagent.dev/v1alpha1\nkind: KagentRender\n"
    configure(overlay, "generators: [function.yaml]\n", f"{head}{FUNCTION}\nspec: {{root: team}}\n")


def as_transformer(overlay: Path, spec: str) -> None:
    listed = "".join(f"- team/{name}\n" for name in SOURCES)
    configure(overlay, f"resources:\n{listed}transformers: [function.yaml]\n", spec)


def test_generator_matches_rendered_directory(overlay: Path) -> None:
    as_generator(overlay)
    result = build(overlay)
    assert result.returncode == 0, result.stderr
    assert result.stdout == build(overlay / "team" / "rendered").stdout


def test_generator_matches_rendered_config_maps(overlay: Path) -> None:
    switch_to_ateapi(overlay / "team")
    assert run("render", cwd=overlay / "team").status == 0
    as_generator(overlay)
    result = build(overlay)
    assert result.returncode == 0, result.stderr
    assert objects(result.stdout) == objects(build(overlay / "team" / "rendered").stdout)
    assert {kind for kind, _ in objects(result.stdout)} == {"ConfigMap"}


def test_generator_fails_on_stale_lock(overlay: Path) -> None:
    as_generator(overlay)
    edit(overlay / "team" / "lead.yaml", "You lead.", "You decide.")
    result = build(overlay)
    assert result.returncode
    assert result.stdout == ""
    assert "LockStale" in result.stderr


def render_config() -> str:
    return CONFIG.replace("spec:\n", f"{FUNCTION}\nspec:\n", 1)


def root_config() -> str:
    head = "apiVersion: render.kagent.dev/v1alpha1\nkind: KagentRender\n"
    return f"{head}{FUNCTION}\nspec: {{root: team}}\n"


@pytest.mark.parametrize("function", [render_config(), root_config()], ids=["RenderConfig", "KagentRender"])
def test_transformer_adds_actor_templates_and_keeps_other_items(function: str, overlay: Path) -> None:
    as_transformer(overlay, function)
    result = build(overlay)
    assert result.returncode == 0, result.stderr
    sources = "---\n".join((overlay / "team" / name).read_text() for name in SOURCES)
    expected = objects(sources) | objects(build(overlay / "team" / "rendered").stdout)
    assert objects(result.stdout) == expected


def test_transformer_compiles_patched_manifests(overlay: Path) -> None:
    as_transformer(overlay, render_config())
    patch = "patches:\n- target: {kind: AgentTemplate, name: lead}\n  patch: |\n"
    patch += "    - {op: replace, path: /spec/systemPrompt, value: You decide.}\n"
    kustomization = overlay / "kustomization.yaml"
    patched = overlay / "patched"
    patched.mkdir()
    listed = "".join(f"- {name}\n" for name in SOURCES)
    for name in SOURCES:
        shutil.copy(overlay / "team" / name, patched)
    (patched / "kustomization.yaml").write_text(f"resources:\n{listed}{patch}")
    kustomization.write_text("resources: [patched]\ntransformers: [function.yaml]\n")
    result = build(overlay)
    assert result.returncode == 0, result.stderr
    templates = [item for (kind, _), item in objects(result.stdout).items() if kind == "ActorTemplate"]
    entries = [entry for item in templates for entry in item["spec"]["containers"][0]["env"]]
    assert any('"instruction":"You decide."' in entry.get("value", "") for entry in entries)


def test_transformer_rejects_manifests_that_differ_from_lock(overlay: Path) -> None:
    as_transformer(overlay, root_config())
    edit(overlay / "team" / "lead.yaml", "You lead.", "You decide.")
    result = build(overlay)
    assert result.returncode
    assert "LockStale" in result.stderr
