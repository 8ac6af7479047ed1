"""Render manifests and start Codex from the resulting ActorTemplate."""

from __future__ import annotations

from pathlib import Path

from tests.runtimes.codex.launcher import Turn, run_codex
from tests.runtimes.environments import CliActor
from tests.runtimes.repository import render_manifests, render_repository

SECRETS = {
    ("llm", "token"): "model-key",
    ("tools", "token"): "Bearer tools-key",
    ("aws", "AWS_BEARER_TOKEN_BEDROCK"): "aws-key",
}


class Actor(CliActor):
    def start(self, directory: Path, prompt: str = "Begin.", **env: str) -> Turn:
        """Install the configuration and run one turn, with `env` as extra variables."""
        return run_codex(self.install(directory), prompt, {**self.cli_env, **env})


def model(url: str, name: str = "model", spec: str = "", block: str = "", llm: str = "llm-1") -> str:
    """Build a ModelConfig for the scripted model. `block` adds entries to `spec.openAI`."""
    more = "".join(f"  {line}\n" for line in spec.splitlines())
    return (
        f"apiVersion: kagent.dev/v1alpha2\nkind: ModelConfig\nmetadata: {{namespace: team, name: {name}}}\n"
        f"spec:\n  model: {llm}\n  apiKeySecret: llm\n  apiKeySecretKey: token\n"
        f"  openAI: {{baseUrl: '{url}', apiFormat: responses{', ' if block else ''}{block}}}\n{more}"
    )


def render_actor(directory: Path, *manifests: str) -> Actor:
    return Actor(render_manifests(directory, "codex", SECRETS, *manifests))


def rendered_actors(directory: Path, source: Path) -> dict[str, Actor]:
    return {name: Actor(env) for name, env in render_repository(directory, source, SECRETS).items()}
