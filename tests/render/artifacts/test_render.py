"""Test download deduplication, error reporting and Ctrl-C through the `render` command."""

from __future__ import annotations

import signal
import subprocess
from collections import Counter
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion

from tests.polling import wait_until
from tests.render.artifacts.archive.archives import ordinary_zip
from tests.render.artifacts.projects import CONFIG, SHARED, SKILL, ZEROS
from tests.running import run, tree
from tests.servers import Request, ScriptedServer, serving, stall
from tests.support import find_program

pytestmark = [pytest.mark.process, pytest.mark.usefixtures("credentials", "fresh_cache")]

TEMPLATE = """\
---
apiVersion: kagent.dev/v1alpha2
kind: AgentTemplate
metadata: {{namespace: team, name: agent-{number}}}
spec:
  modelConfig: {{name: model}}
  systemPrompt: Help.
  harnesses: {{include: [{{name: runtime}}]}}
  skills:
  - name: {skill}
    source: {{bucket: {{s3: {{bucket: content, key: {skill}.zip, versionId: "1"}}}}}}
"""


def write_repository(root: Path, endpoint: str, templates: int, skills: int) -> Path:
    """Write a project in which `templates` agents share `skills` skills from one bucket."""
    root.mkdir()
    (root / "kagent-render.yaml").write_text(CONFIG.format(endpoint=endpoint, zeros=ZEROS))
    (root / "shared.yaml").write_text(SHARED)
    agents = (TEMPLATE.format(number=number, skill=f"skill-{number % skills}") for number in range(templates))
    (root / "agents.yaml").write_text("".join(agents))
    return root


def bucket(request: Request) -> None:
    """Serve a skill named after the requested key."""
    name = request.path.partition("?")[0].rpartition("/")[2].removesuffix(".zip")
    archive = ordinary_zip({"SKILL.md": SKILL.format(name=name).encode()})
    request.reply(archive, x_amz_version_id="1")


def keys(server: ScriptedServer) -> Counter[str]:
    return Counter(request.path for request in server.requests)


def test_shared_artifacts_are_fetched_once(tmp_path: Path) -> None:
    with serving(bucket) as server:
        root = write_repository(tmp_path / "root", server.url, 500, 50)
        done = run("render", cwd=root)
        assert done.status == 0, done.err
    assert len(keys(server)) == 50
    assert set(keys(server).values()) == {1}


def test_failure_is_reported_at_every_referencing_field(tmp_path: Path) -> None:
    def answer(request: Request) -> None:
        if "skill-1." in request.path or "skill-3." in request.path:
            request.reply(b"<Error><Code>NoSuchVersion</Code></Error>", 404)
        else:
            bucket(request)

    with serving(answer) as server:
        root = write_repository(tmp_path / "root", server.url, 10, 5)
        done = run("render", "-o", "json", cwd=root)
    assert done.status == 1
    assert not (root / "rendered").exists()
    assert [(error["reason"], error["object"]["name"], error["field"]) for error in done.errors] == [
        ("ArtifactNotFound", f"agent-{number}", "spec.skills[0].source") for number in (1, 3, 6, 8)
    ]


def test_interrupt_during_download_changes_nothing(
    tmp_path: Path, fresh_cache: Path, snapshot: SnapshotAssertion
) -> None:
    with serving(stall(60)) as server:
        root = write_repository(tmp_path / "root", server.url, 8, 8)
        before = tree(root)
        process = subprocess.Popen(
            [find_program("kagent-render"), "render", str(root)], stderr=subprocess.PIPE, text=True
        )
        wait_until(lambda: server.requests or process.poll() is not None)
        process.send_signal(signal.SIGINT)
        _, stderr = process.communicate(timeout=30)
    assert process.returncode == 130
    assert stderr.strip() == snapshot
    assert tree(root) == before
    assert not [path for path in tree(fresh_cache) if "artifacts" in path]
