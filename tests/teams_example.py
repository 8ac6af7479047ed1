"""Copy `examples/teams`, as one project or with a project for each environment."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml
from codeowners import CodeOwners

from tests.docs.markdown import apply_diff, code_blocks, read_page
from tests.git_repositories import commit_all, git
from tests.render.repository import Repository
from tests.render.team import edit
from tests.support import REPOSITORY

EXAMPLE = REPOSITORY / "examples/teams"
LAYOUTS = ("one project", "separate projects")
OVERLAY, AGENTS = "teams/support/staging/kustomization.yaml", "teams/support/base/agents.yaml"
MODEL, AGENT = (EXAMPLE / AGENTS).read_text().split("---\n")
CLUSTER_ROLE = "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: tools}}"
_GUIDE = "docs/guides/environments.md"


@dataclass
class Teams(Repository):
    """A copy of the example. `staging` is the directory of staging's project, with a slash unless empty."""

    staging: str = ""

    def read(self, path: str) -> Any:
        return yaml.safe_load((self.path / path).read_text())

    def configure(self, **spec: Any) -> None:
        """Replace settings of staging's project. None removes a setting."""
        settings = self.read(f"{self.staging}kagent-render.yaml")
        merged = settings["spec"] | spec
        settings["spec"] = {name: value for name, value in merged.items() if value is not None}
        self.write({f"{self.staging}kagent-render.yaml": settings})

    def relative(self, path: str) -> str:
        """Convert a path of the repository into one for the settings of staging's project."""
        return os.path.relpath(f"/{path}", f"/{self.staging}")

    def findings(self, severity: str = "error", **options: Any) -> list[tuple[str, str]]:
        """Return what `render` reports, once even if both projects report it."""
        diagnostics = self.run("render", **options).json["diagnostics"]
        return list(dict.fromkeys(locate(found) for found in diagnostics if found["severity"] == severity))

    def owners(self) -> CodeOwners:
        return CodeOwners((self.path / ".github/CODEOWNERS").read_text())

    def list_owners(self) -> dict[str, str]:
        """Stage every change, and return the first owner of each changed file."""
        git(self.path, "add", "--all")
        paths = git(self.path, "diff", "--cached", "--name-only", "--no-renames").splitlines()
        return {path: self.owners().of(path)[0][1] for path in paths}


def copy_example(path: Path, layout: str = LAYOUTS[0]) -> Teams:
    """Commit the example in one of the `LAYOUTS`."""
    teams = Teams(shutil.copytree(EXAMPLE, path))
    if layout == "separate projects":
        _split(teams)
    commit_all(path)
    return teams


def _split(teams: Teams) -> None:
    """Follow the guide to give each environment a project. The output only moves."""
    (settings,) = (block.text for block in code_blocks(read_page(_GUIDE)) if "RenderConfig" in block.text)
    teams.staging = "envs/staging/"
    teams.write({"kagent-render.yaml": None})
    for name in ("production", "staging"):
        teams.write({f"envs/{name}/kagent-render.yaml": settings.replace("staging", name)})
        output = shutil.copytree(teams.path / "rendered", teams.path / f"envs/{name}/rendered")
        listing = (output / "kustomization.yaml").read_text().splitlines(keepends=True)
        other = "staging" if name == "production" else "production"
        (output / "kustomization.yaml").write_text("".join(line for line in listing if other not in line))
        for directory in output.glob(f"*-{other}"):
            shutil.rmtree(directory)
    shutil.rmtree(teams.path / "rendered")
    owners = (teams.path / ".github/CODEOWNERS").read_text()
    teams.write({".github/CODEOWNERS": re.sub(r"/rendered/\w+-(\w+)/", r"/envs/\1\g<0>", owners)})
    outputs = "envs/production/rendered envs/staging/rendered"
    edit(teams.path / ".github/workflows/agents.yaml", "teams rendered", f"teams {outputs}")
    edit(teams.path / "argocd/applications.yaml", "rendered/*", "envs/*/rendered/*")


def follow_section(repository: Path, page: str, heading: str) -> None:
    """Apply the diffs and run the commands in one section of a guide."""
    git(repository, "config", "user.name", "Test")
    git(repository, "config", "user.email", "test@example.com")
    section = read_page(page).split(f"\n## {heading}\n")[1].partition("\n## ")[0]
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    for block in code_blocks(section):
        if block.language == "diff":
            file = repository / block.path
            file.write_text(apply_diff(file, block.text))
        elif block.language == "yaml" and block.path:
            (repository / block.path).parent.mkdir(parents=True, exist_ok=True)
            (repository / block.path).write_text(block.text)
        for command in re.findall(r"(?m)^\$ (.*)", block.text):
            subprocess.run(["bash", "-c", command], cwd=repository, env=environment, check=True)


def locate(diagnostic: dict[str, Any]) -> tuple[str, str]:
    """Return the reason of a diagnostic, and its file as a path of the repository."""
    return diagnostic["reason"], os.path.normpath(diagnostic["source"]["path"])


def list_committed(teams: Teams) -> dict[str, str]:
    """Return the first owner of each file that the last commit has changed."""
    paths = git(teams.path, "diff", "--name-only", "--no-renames", "HEAD~", "HEAD").splitlines()
    return {path: teams.owners().of(path)[0][1] for path in paths}
