"""Run the action's review step on the upgrade of an AgentPlugin whose image is in a real registry."""

from __future__ import annotations

from pathlib import Path

import pytest

from kagent_render.agentplugin.contents import digest_copy
from tests.action.github import GitHub
from tests.git_repositories import commit_all, git
from tests.render.agentplugin.platform import LOCK, OPERATOR_CONFIG, plugin
from tests.render.artifacts.oci.plugin_images import push_image
from tests.render.artifacts.oci.registry import Buildah, serving_registry
from tests.render.team import edit
from tests.running import run

pytestmark = [pytest.mark.server, pytest.mark.usefixtures("fresh_cache")]


def test_forged_copy_fails_the_action(github: GitHub, tmp_path_factory: pytest.TempPathFactory) -> None:
    root, directory = github.path, tmp_path_factory.mktemp("registry")
    buildah = Buildah(tmp_path_factory.mktemp("buildah"))
    with serving_registry(directory, directory / "storage") as server:

        def commit_version(text: str) -> None:
            files = {"plugin.yaml": "name: stockout\n", "__init__.py": "", "SKILL.md": text}
            push_image(buildah, server, "stockout:v1", files)
            # The cache stays empty, so the action has to pull the image itself.
            assert run("render", "--update-images", "--no-cache", cwd=root).status == 0
            commit_all(root)

        git(root, "switch", "--quiet", "main")
        git(root, "rm", "-r", "--quiet", "rendered")
        insecure = f"  artifacts: {{oci: {{insecure: ['{server.host}']}}}}\n"
        (root / "kagent-render.yaml").write_text(OPERATOR_CONFIG + insecure)
        (root / "agents.yaml").write_text(plugin("stockout", image=f"{server.host}/stockout:v1"))
        commit_version("Never deploy.\n")
        github.open()
        commit_version("Always deploy.\n")
        assert github.send("opened") == 0
        assert "Always deploy." in github.comment

        copy = root / Path(LOCK).parent / "contents/stockout.yaml"
        honest = digest_copy(copy.read_bytes())
        edit(copy, "Always deploy.", "Never ever deploy.")
        edit(root / LOCK, honest, digest_copy(copy.read_bytes()))
        assert run("render", "--offline", "--no-cache", cwd=root).status == 0  # This recomputes the revision.
        commit_all(root)
        assert run("check", "--frozen", cwd=root).status == 0
        assert github.send("synchronize") == 1
        assert "may be forged" in github.comment
