"""Generate a tree of agents in which each model has its own recording server, and perhaps a key."""

from __future__ import annotations

import random
import re
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from kagent_local.conformance.model import Call, ModelRequest, Reply, ScriptedModel, scripted_model
from tests.apply.agents.harness import binding, commit_agents, manifest, template

NAMES = ("lead", "one", "two", "three", "four")
SECRETS = {name: f"value-of-{name}" for name in (*NAMES, "common", "platform")}
"""The value of each key of the Secret `keys`."""


@dataclass
class ModelTree:
    """A rendered project. `servers` and `expected`, the key that each should get, are keyed by origin."""

    root: Path
    servers: dict[str, ScriptedModel]
    expected: dict[str, set[str]]

    def check_credentials(self) -> None:
        """Assert that each server was called, and always with exactly the key that the lock gives it."""
        (lock,) = self.root.glob("rendered/*/*/lead/revision.lock.yaml")
        locked = {}
        for sandbox in yaml.safe_load(lock.read_text())["spec"]["sandboxes"].values():
            for origin, headers in sandbox["reaches"].items():
                locked[origin] = {header["secret"].removeprefix("keys/") for header in headers.values()}
        for origin, server in self.servers.items():
            assert server.requests, origin
            for request in server.requests:
                received = set(re.findall(r"value-of-(\w+)", str(request)))
                assert received == locked[origin] == self.expected[origin], origin
                assert "kagent-credential-injected" not in str(request), origin


def _call_every_sub_agent(request: ModelRequest) -> Reply:
    calls = [Call(tool, {"task": "Help."}) for tool in request.tools if tool.endswith(NAMES)]
    return calls if calls and not request.results else "Done."


def _build_model(provider: str, origin: str) -> dict[str, Any]:
    settings = {
        "OpenAI": {"openAI": {"baseUrl": f"{origin}/v1", "apiFormat": "responses"}},
        "Anthropic": {"anthropic": {"baseUrl": origin}},
        "Ollama": {"ollama": {"host": origin}},
    }
    return {"provider": provider, "model": "m", **settings[provider]}


@contextmanager
def generate_tree(
    place: Path, engine: str, seed: int, name_port: Callable[[int], str]
) -> Iterator[ModelTree]:
    """Commit a project to `place/repo`. `name_port` gives the origin at which agents reach a local port."""
    choices = random.Random(f"{engine} {seed}")
    usual = "Anthropic" if engine == "claude" else "OpenAI"
    providers = [usual, usual, "Anthropic", "Ollama"] if engine == "python" else [usual]
    sources = choices.sample(
        ["own", "common", "platform", "none", choices.choice(["own", "common", "none"])], 5
    )
    tree = ModelTree(place / "source", {}, {})
    objects, env = [], []
    parents: list[dict[str, Any]] = []
    with ExitStack() as stack:
        for name, source in zip(NAMES, sources, strict=True):
            server = stack.enter_context(scripted_model(_call_every_sub_agent))
            origin, key = name_port(server.server_port), name if source == "own" else source
            model = _build_model(usual if source == "platform" else choices.choice(providers), origin)
            has_key = source != "none" and model["provider"] != "Ollama"
            tree.servers[origin], tree.expected[origin] = server, {key} if has_key else set()
            if source == "platform":
                reference = {"name": "keys", "key": key, "url": origin}
                env.append({"name": f"{usual.upper()}_API_KEY", "credentialRef": reference})
            elif has_key:
                model |= {"apiKeySecret": "keys", "apiKeySecretKey": key}

            agent = template(name)
            agent["spec"]["modelConfig"]["name"] = name
            objects += [agent, manifest("ModelConfig", name, **model)]
            isolation = choices.choice(["Shared", "Shared", "Shared", "Dedicated"])
            if parents:
                choices.choice(parents)["spec"]["tools"].append(binding(name, name, isolation))
            if not parents or isolation == "Dedicated":  # Shared sub-agents cannot be nested.
                parents.append(agent)
        commit_agents(place, "https://unused.test/v1", *objects, variant=engine, env=env)
        yield tree
