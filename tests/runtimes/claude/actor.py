"""Render manifests and start Claude Code from the resulting ActorTemplate."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from kagent_render.artifacts.package import Package
from tests.runtimes.claude.launcher import Turn, run_claude
from tests.runtimes.environments import CliActor, write_file
from tests.runtimes.repository import render_manifests, render_repository

SECRETS = {("llm", "token"): "model-key", ("tools", "token"): "Bearer tools-key"}


class Actor(CliActor):
    def start(
        self,
        directory: Path,
        prompt: str = "Begin.",
        *,
        env: Mapping[str, str] | None = None,
        skills: Mapping[str, Package] | None = None,
        tool_flags: tuple[str, ...] | None = None,
        seconds: float = 60,
    ) -> Turn:
        """Install the configuration and skills, then run one turn."""
        config = self.install(directory)
        for resource in self.config.get("skill_resources", ()):
            for path, file in (skills or {})[resource["name"]].files.items():
                write_file(config / "skills" / resource["name"] / path, file.data)
        return run_claude(config, prompt, {**self.cli_env, **(env or {})}, seconds, tool_flags)


def model(url: str, name: str = "model", spec: str = "", block: str = "", llm: str = "llm-1") -> str:
    """Build a ModelConfig for the scripted model. `block` adds entries to `spec.anthropic`."""
    more = "".join(f"  {line}\n" for line in spec.splitlines())
    return (
        f"apiVersion: kagent.dev/v1alpha2\nkind: ModelConfig\nmetadata: {{namespace: team, name: {name}}}\n"
        f"spec:\n  provider: Anthropic\n  model: {llm}\n  apiKeySecret: llm\n  apiKeySecretKey: token\n"
        f"  anthropic: {{baseUrl: '{url}'{', ' if block else ''}{block}}}\n{more}"
    )


def render_actor(directory: Path, *manifests: str) -> Actor:
    return Actor(render_manifests(directory, "claude", SECRETS, *manifests))


def rendered_actors(directory: Path, source: Path) -> dict[str, Actor]:
    return {name: Actor(env) for name, env in render_repository(directory, source, SECRETS).items()}
