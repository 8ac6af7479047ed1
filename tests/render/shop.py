"""A small project of kagent 1.0 manifests that tests can edit and render."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import yaml

from kagent_render.manifests.hub import KAGENT_V1
from tests.git_repositories import commit_all
from tests.running import Run, run

IMAGE = f"registry.example.com/runtime@sha256:{'a' * 64}"
SUBSTRATE = {"workerPoolRef": {"name": "pool"}, "snapshotPolicy": {"location": "s3://snapshots/shop"}}
SERVER = {"kind": "RemoteMCPServer", "name": "orders"}
SECRET_HEADER = {
    "header": "Authorization",
    "prefix": "Bearer ",
    "secretKeyRef": {"name": "parcels", "key": "k"},
}
OTHER_RUNTIME = {
    "version": "1",
    "adapter": "python",
    "runtime": {"name": "other", "version": "1"},
    "transcript": f"sha256:{'1' * 64}",
    "capabilities": {
        "inputModalities": {"value": ["text"], "evidence": "a fixture"},
        "outputModalities": {"value": ["text"], "evidence": "a fixture"},
        "modelProviders": {"value": "unproven"},
        "modelOptions": {"value": "unproven"},
    },
}
"""The spec of a CapabilityRecord for a runtime other than kagent-runtime, without its `images`."""


class Shop:
    """The Agent `shop/clerk` with an inline template, its Harness and model, and an MCP server.

    The attributes are the objects' specs. Changes to them are written before each command.
    """

    def __init__(self, root: Path) -> None:
        self.root = root
        self.objects: dict[str, dict[str, Any]] = {}
        self.config: dict[str, Any] = {"target": "ateapi/v1"}
        self.harness = self.add(
            "Harness", "runtime", kagent={}, workload={"image": IMAGE}, substrate=SUBSTRATE
        )
        self.model = self.add("ModelConfig", "model", model="gpt", apiKeySecret="llm", apiKeySecretKey="key")
        self.server = self.add(
            "RemoteMCPServer", "orders", description="d", url="https://orders.example.com/mcp"
        )
        self.inline: dict[str, Any] = {"modelConfig": {"name": "model"}, "systemPrompt": "Serve customers."}
        self.agent = self.add(
            "Agent", "clerk", template={"inline": self.inline}, harnessRef={"name": "runtime"}
        )

    def add(self, kind: str, name: str, version: str = KAGENT_V1, **spec: Any) -> dict[str, Any]:
        """Add or replace an object, and return its spec."""
        content = {"apiVersion": "v1", "data": spec} if kind == "ConfigMap" else {"spec": spec}
        metadata = {"namespace": "shop", "name": name}
        self.objects[f"{kind}-{name}"] = {
            "apiVersion": version,
            "kind": kind,
            "metadata": metadata,
            **content,
        }
        return spec

    def add_template(self, name: str, version: str = KAGENT_V1, **spec: Any) -> dict[str, Any]:
        """Add an AgentTemplate that uses the project's model."""
        return self.add("AgentTemplate", name, version, modelConfig={"name": "model"}, **spec)

    def allow(self, *destinations: dict[str, Any]) -> None:
        """Give the Agent an EgressPolicy called `extra`."""
        self.add("EgressPolicy", "extra", destinations=list(destinations))
        self.agent["egressPolicyRefs"] = [{"name": "extra"}]

    def run(self, *arguments: str) -> Run:
        """Write each object to its own file, and run `kagent-render`."""
        config = {"apiVersion": "render.kagent.dev/v1alpha1", "kind": "RenderConfig", "spec": self.config}
        for name, value in {**self.objects, "kagent-render": config}.items():
            (self.root / f"{name}.yaml").write_text(yaml.safe_dump(value, sort_keys=False))
        return run(*arguments, cwd=self.root)

    def errors(self, command: str = "render") -> list[tuple[str, str]]:
        """Run a command, and return the reason and field of each error."""
        return [(error["reason"], error["field"]) for error in self.run(command, "-o", "json").errors]

    def lock(self, agent: str = "clerk") -> Any:
        """Render the project, and return the `spec` of an Agent's lock."""
        result = self.run("render")
        assert result.status == 0, result.err
        return self._read(agent, "revision.lock.yaml")["spec"]

    def container(self, agent: str = "clerk") -> Any:
        """Render the project, and return the container of an Agent's ActorTemplate."""
        self.lock(agent)
        return self._read(agent, "actortemplates/_top.yaml")["spec"]["containers"][0]

    def document(self, variable: str = "KAGENT_CONFIG_JSON", agent: str = "clerk") -> Any:
        """Render the project, and parse the JSON in one of the container's variables."""
        return next(
            json.loads(entry["value"]) for entry in self.container(agent)["env"] if entry["name"] == variable
        )

    def _read(self, agent: str, path: str) -> Any:
        return yaml.safe_load((self.root / "rendered/shop/runtime" / agent / path).read_text())


class KagentShop(Shop):
    """The same project for kagent's controller and its own image, in a repository that deploys nothing."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.config.update(target="kagent/v1", guardedPaths=[])
        del self.harness["workload"]

    def use_engine(self, engine: str) -> None:
        """Switch the Harness to another engine, and the model to one that the engine supports."""
        del self.harness["kagent"]
        self.harness[engine] = {}
        if engine == "claude":
            self.model["provider"] = "Anthropic"
        elif engine == "codex":
            self.model["openAI"] = {"apiFormat": "responses"}
        elif engine == "byo":
            self.harness["workload"] = {"image": IMAGE, "command": ["/agent"]}

    def sandbox(self) -> Any:
        """Render the project, and return the Agent's sandbox from its lock."""
        return self.lock()["sandboxes"]["/"]

    def problems(self) -> list[tuple[str, str, str]]:
        """Render the project, and return the severity, reason and field of each error and warning."""
        diagnostics = self.run("render", "-o", "json").json["diagnostics"]
        found = [(entry["severity"], entry["reason"], entry["field"]) for entry in diagnostics]
        return [problem for problem in found if problem[0] in ("error", "warning")]

    def commit(self) -> None:
        """Render the project, and commit it as the base of the next review."""
        self.lock()
        commit_all(self.root)

    def review(self, *arguments: str) -> Run:
        """Render the project, and compare it with the last commit."""
        self.lock()
        return self.run("diff", "--fail-on", "risk", *arguments)

    def rules(self) -> list[str]:
        """Review the project, and return the rules that it fails."""
        return sorted({risk["rule"] for risk in self.review("-o", "json").json["risks"]})


def sub_agent(template: str) -> dict[str, Any]:
    """Return an entry of `tools` that binds a template under the name `helper`."""
    return {"subAgent": {"name": "helper", "description": "Helps.", "templateRef": {"name": template}}}
