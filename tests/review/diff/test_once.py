"""One edit is said once, in the author's words."""

from pathlib import Path

import pytest

from tests.git_repositories import git
from tests.running import copy_example, run

SERVER = """\
  tools:
  - mcp: {server: {kind: RemoteMCPServer, name: wiki}, tools: [search]}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {name: wiki, namespace: agent-team}
spec:
  description: Wiki
  url: https://wiki.example.com/mcp
  headersFrom: [{name: Authorization, valueFrom: {type: Secret, name: wiki-login, key: token}}]
"""


@pytest.mark.parametrize(
    ("old", "new", "headline"),
    [
        ("wiki.example.com", "other.example", "1 risky edit for"),
        ("wiki-login", "admin-login", "1 risky edit for"),
        ("model-credentials", "other-key", "1 risky edit for"),
        ("registry.example.com/agent-runtime", "other.example/runtime", "1 risky edit for"),
        ("@sha256:0123", "@sha256:9999", "To read: "),
        ("Shared", "Dedicated", "To read: "),
    ],
)
def test_edit_is_one_line(tmp_path: Path, old: str, new: str, headline: str) -> None:
    project = copy_example(tmp_path / "project")
    with (project / "agents/specialists.yaml").open("a") as file:
        file.write(SERVER)
    run("render", "--offline", cwd=project)
    for command in ("init", "add --all", "commit --message=start"):
        git(project, *command.split())
    for path in (project / "agents").glob("*.yaml"):
        path.write_text(path.read_text().replace(old, new))
    assert run("render", "--offline", cwd=project).status == 0
    shown = run("diff", "--offline", cwd=project).out
    (line,) = (line for line in shown.splitlines() if line.startswith(("  ! ~", "    ~", "    +", "    -")))
    assert (shown.startswith(headline), shown.count(old), new in line) == (True, 1, True)
