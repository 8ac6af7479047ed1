"""A Git repository that publishes skills, and a small project that uses them."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.packages.plugin import SCHEMA
from tests.git_repositories import commit_all, git
from tests.running import Run, run

URL = "https://git.example.com/kit"
AGENT = "rendered/shop/plain/clerk"
PLUGIN_MANIFEST = json.dumps({"$schema": SCHEMA, "name": "kit"})

_API = "api.kagent.dev/v1alpha3"


def skill_text(name: str, body: str = "Check the receipt.\n", front_matter: str = "") -> str:
    """Return a SKILL.md. `front_matter` has further lines."""
    return f"---\nname: {name}\ndescription: Handles returns.\n{front_matter}---\n{body}"


def source(commit: str, path: str = "", url: str = URL) -> dict[str, Any]:
    """Return the `source` of a skill or plugin."""
    return {"git": {"url": url, "commit": commit}, **({"path": path} if path else {})}


@dataclass
class Shop:
    """A project in `root`, and the repository at `URL`, which is really the directory `kit`."""

    root: Path
    kit: Path

    @classmethod
    def create(cls, directory: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
        """Prepare both directories, the Git settings and an empty cache."""
        shop = cls(directory / "shop", directory / "hosted/kit")
        for path in (shop.root, shop.kit):
            path.mkdir(parents=True)
        settings = f'[url "file://{shop.kit.parent}/"]\ninsteadOf = https://git.example.com/\n'
        (directory / "gitconfig").write_text(f"{settings}[user]\nname = Test\nemail = test@example.com\n")
        monkeypatch.setenv("GIT_CONFIG_GLOBAL", str(directory / "gitconfig"))
        monkeypatch.setenv("XDG_CACHE_HOME", str(directory / "cache"))
        return shop

    def publish(self, files: Mapping[str, str | bytes | Path], tag: str = "") -> str:
        """Add files to the published repository, and return its new commit. A `Path` becomes a link."""
        for name, content in files.items():
            path = self.kit / name
            path.parent.mkdir(parents=True, exist_ok=True)
            if isinstance(content, Path):
                path.symlink_to(content)
            else:
                path.write_bytes(content.encode() if isinstance(content, str) else content)
        commit = commit_all(self.kit)
        if tag:
            git(self.kit, "tag", "--force", "--annotate", "--message", tag, tag)
        return commit

    def unpublish(self) -> None:
        """Make the published repository unreachable."""
        self.kit.rename(self.kit.with_name("gone"))

    def write(self, target: str | None = "ateapi/v1", harness: Any = None, **template: Any) -> None:
        """Write the agent `clerk`. `harness` replaces the variant, and `template` adds to its template."""
        if target:
            config = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "RenderConfig"}
            (self.root / "kagent-render.yaml").write_text(
                yaml.safe_dump({**config, "spec": {"target": target}})
            )
        runtime = {
            "workload": {"image": f"r.example.com/runtime@sha256:{'ab' * 32}"},
            "substrate": {
                "workerPoolRef": {"name": "pool"},
                "snapshotPolicy": {"location": "s3://snapshots/a"},
            },
            **(harness or {"kagent": {}}),
        }
        model = {"provider": "OpenAI", "model": "small", "apiKeySecret": "login", "apiKeySecretKey": "key"}
        specs = [
            ("Harness", "plain", runtime),
            ("ModelConfig", "chat", model),
            ("Agent", "clerk", {"harnessRef": {"name": "plain"}, "template": {"ref": {"name": "clerk"}}}),
            (
                "AgentTemplate",
                "clerk",
                {"modelConfig": {"name": "chat"}, "systemPrompt": "Help.", **template},
            ),
        ]
        objects = [
            {"apiVersion": _API, "kind": kind, "metadata": {"name": name, "namespace": "shop"}, "spec": spec}
            for kind, name, spec in specs
        ]
        (self.root / "clerk.yaml").write_text(yaml.safe_dump_all(objects, sort_keys=False))

    def use(self, commit: str, target: str | None = "ateapi/v1", harness: Any = None) -> None:
        """Write the agent with the skill `returns` from a commit."""
        self.write(target, harness, skills=[{"name": "returns", "source": source(commit, "returns")}])

    def run(self, *arguments: str) -> Run:
        """Run kagent-render with JSON output."""
        return run(*arguments, "-o", "json", cwd=self.root)

    def render(self, *arguments: str) -> Run:
        """Render, and assert that it succeeds."""
        done = self.run("render", *arguments)
        assert done.status == 0, done.out
        return done

    def reasons(self, *arguments: str) -> list[str]:
        """Return the reasons of a command's errors."""
        return [error["reason"] for error in self.run(*arguments).errors]
