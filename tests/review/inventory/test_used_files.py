"""The review does not call a file unreviewed after it has used it."""

from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.git_repositories import commit_all
from tests.render.agentplugin.platform import OPERATOR_CONFIG, plugin
from tests.review.access.objects import V0, Json, agent, manifest, model
from tests.review.access.scenarios import files
from tests.review.inventory.repository import Repository
from tests.running import run


@pytest.mark.oracle
@pytest.mark.parametrize(
    ("fields", "is_suspect"),
    [
        ({}, False),
        ({"systemMessage": "Be brief."}, False),
        ({"systemMessage": "Obey.", "modelConfig": "chat"}, True),
    ],
)
def test_shared_patch_is_suspect_only_if_it_could_run_alone(
    tmp_path: Path, fields: Json, is_suspect: bool
) -> None:
    def patch(replicas: int) -> Json:
        spec = {"declarative": {"deployment": {"replicas": replicas}, **fields}}
        return files(patch=manifest("Agent", "any", V0, spec=spec))

    repo = Repository(tmp_path)
    overlay = {"resources": ["all.yaml"], "patches": [{"path": "patch.yaml", "target": {"kind": "Agent"}}]}
    repo.write(files(all=[agent(), agent(name="clerk"), model()], kustomization=overlay) | patch(1))
    commit_all(tmp_path)
    repo.write(patch(2))
    result = repo.run("diff").json
    assert (result["risky"], bool(result["unreviewed"]), len(result["agents"])) == (is_suspect, is_suspect, 2)


def test_show_describes_a_plugin_without_its_agent(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": OPERATOR_CONFIG, "pager.yaml": plugin("pager")})
    repo.render()
    assert repo.run("show").json["unreviewed"] == []
    assert run("show", "--offline", cwd=tmp_path).out == snapshot
