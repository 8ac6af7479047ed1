from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from kagent_render import __version__
from kagent_render.pipeline.safety.image_labels import ENGINES_LABEL, VERSION_LABEL
from tests.git_repositories import git
from tests.render.agentplugin.platform import AGENT_FILES, write_platform
from tests.render.team import edit, write_plain_team, write_team
from tests.running import copy_example, run


@pytest.fixture(scope="session")
def rendered_team(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Render the sample team once per session. Tests must copy it before changing it."""
    directory = write_team(tmp_path_factory.mktemp("rendered") / "team")
    result = run("render", cwd=directory)
    assert result.status == 0, result.err
    return directory


@pytest.fixture
def team(rendered_team: Path, tmp_path: Path) -> Path:
    """Return a copy of the rendered team, outside Git."""
    return shutil.copytree(rendered_team, tmp_path / "team")


@pytest.fixture
def plain_team(tmp_path: Path) -> Path:
    """Return the team's manifests without a RenderConfig or rendered output, outside Git."""
    return write_plain_team(tmp_path / "plain")


@pytest.fixture
def committed(team: Path) -> Path:
    """Return a copy of the rendered team, committed to a new Git repository."""
    git(team, "init", "--quiet", "--initial-branch=main", ".")
    git(team, "add", "--all", "--force", ".")
    git(team, "commit", "--quiet", "--message", "start")
    return team


@pytest.fixture
def incident(tmp_path: Path) -> Path:
    """Return a copy of the incident example, which has a plugin."""
    return copy_example(tmp_path / "incident")


@pytest.fixture(scope="session")
def rendered_platform(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Render the sample PlatformAgents once per session. Tests must copy them before changing them."""
    directory = write_platform(tmp_path_factory.mktemp("rendered") / "platform")
    result = run("render", "--offline", cwd=directory)
    assert result.status == 0, result.err
    return directory


@pytest.fixture
def platform(rendered_platform: Path, tmp_path: Path) -> Path:
    """Return a rendered root that has only PlatformAgents, outside Git."""
    return shutil.copytree(rendered_platform, tmp_path / "platform")


@pytest.fixture
def mixed(team: Path) -> Path:
    """Return a rendered root that has both pairs and PlatformAgents."""
    for name, text in AGENT_FILES.items():
        (team / name).write_text(text)
    edit(team / "kagent-render.yaml", "spec:\n", 'spec:\n  kubeVersion: "1.35"\n  pluginTarget: kustomize\n')
    result = run("render", "--offline", cwd=team)
    assert result.status == 0, result.err
    return team


@pytest.fixture
def published_images(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make `verify` accept the examples' container images, which no registry has."""
    labels = {ENGINES_LABEL: "python,claude,codex", VERSION_LABEL: __version__}
    monkeypatch.setattr("kagent_render.artifacts.resolve.PinResolver.read_labels", lambda *_: labels)
