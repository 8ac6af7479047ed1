"""Compare the Git fetcher with `git fetch`."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.measure import PROGRAM, PYTHON, run
from bench.repositories import CONFIG, HARNESS
from bench.workspace import IDENTITY
from kagent_render.manifests.packages.plugin import SCHEMA

JOBS = 8
FILES = 10
RENDER_BUDGET = 2.0
"""The budget for a complete `render`, which does more work than the baseline."""

ZEROS = "0" * 64
AGENT = """\
---
apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata: {{namespace: team, name: {name}}}
spec:
  harnessRef: {{name: python-runtime}}
  template:
    inline:
      modelConfig: {{name: default-model}}
      systemPrompt: Help.
      plugins:
      - source: {{git: {{url: "{url}", commit: "{at}"}}}}
        skills: [{name}]
"""


@dataclass(frozen=True, slots=True)
class Plugins:
    """Plugin repositories on a running Git server, with the commit to fetch from each."""

    directory: Path
    url: str
    commits: dict[str, str]

    @property
    def _environment(self) -> dict[str, str]:
        """Put the fetcher's temporary clones on the same file system as the baseline's clones."""
        return {"TMPDIR": str(self.directory)}

    def render(self) -> float:
        """Time a `render` of one agent per plugin, with an empty cache."""
        root, cache = self.directory / "agents", self.directory / "cache"
        for directory in (root, cache):
            shutil.rmtree(directory, ignore_errors=True)
        root.mkdir()
        (root / "kagent-render.yaml").write_text(CONFIG)
        agents = (
            AGENT.format(name=name, url=f"{self.url}/{name}", at=at) for name, at in self.commits.items()
        )
        (root / "agents.yaml").write_text(HARNESS.format(namespace="team", zeros=ZEROS) + "".join(agents))
        environment = self._environment | {"XDG_CACHE_HOME": str(cache)}
        return run(PROGRAM, "render", "-j", str(JOBS), str(root), environment=environment).seconds

    def fetch_with_git(self) -> float:
        """Time `git fetch` into new bare repositories, at the same concurrency."""
        clones = self.directory / "clones"
        shutil.rmtree(clones, ignore_errors=True)
        clones.mkdir()
        list_file = self.directory / "plugins.txt"
        list_file.write_text("".join(f"{name} {at}\n" for name, at in self.commits.items()))
        script = f"git init -q --bare {clones}/$1 && git -C {clones}/$1 fetch -q --depth 1 {self.url}/$1 $2"
        return run("sh", "-c", f"xargs -P {JOBS} -n 2 sh -c '{script}' - < {list_file}").seconds


@contextmanager
def serve_plugins(directory: Path, count: int) -> Iterator[Plugins]:
    """Create `count` plugin repositories and serve them from a separate process."""
    served = directory / "served"
    commits = {f"plugin-{number:02}": "" for number in range(count)}
    for name in commits:
        commits[name] = _write_plugin(served / name, name)
    command = [PYTHON, "-m", "tests.render.artifacts.git.backend", str(served)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdin is not None
        assert server.stdout is not None
        try:
            yield Plugins(directory, server.stdout.readline().strip(), commits)
        finally:
            server.stdin.close()


def _write_plugin(directory: Path, name: str) -> str:
    skill = directory / "skills" / name
    skill.mkdir(parents=True)
    (directory / "plugin.json").write_text(json.dumps({"$schema": SCHEMA, "name": name}))
    (skill / "SKILL.md").write_text(f"---\nname: {name}\ndescription: Does its part.\n---\nText.\n")
    for number in range(FILES - 2):
        (skill / f"reference-{number}.md").write_text(f"Line {number} of {name}.\n" * 60)
    for command in (
        ["init", "--quiet"],
        ["add", "."],
        [*IDENTITY, "commit", "--quiet", "--message", "one"],
        [*IDENTITY, "commit", "--quiet", "--message", "two", "--allow-empty"],
    ):
        run("git", "-C", str(directory), *command)
    head = subprocess.run(
        ["git", "-C", directory, "rev-parse", "HEAD"], capture_output=True, check=True, text=True
    )
    return head.stdout.strip()
