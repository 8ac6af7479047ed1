"""A rendered repository with one kustomize base, and a project for each of three environments."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from tests.git_repositories import git
from tests.review.access.objects import Json, manifest, to_yaml
from tests.review.inventory.repository import Repository, config
from tests.running import Run, run
from tests.support import find_program

ENVIRONMENTS = ("dev", "staging", "prod")
AGENTS = ("billing", "clerk", "courier", "returns", "stock")
V1 = "api.kagent.dev/v1alpha3"
SKILL = "---\nname: refunds\ndescription: Explains refunds.\n---\n\nRefund within 14 days.\n"


def agent(name: str, **template: Any) -> Json:
    inline = {"modelConfig": {"name": "model"}, "systemPromptFrom": {"name": "prompts", "key": "shared"}}
    spec = {"harnessRef": {"name": "runtime"}, "template": {"inline": inline | template}}
    return manifest("Agent", name, V1, spec=spec)


def server(name: str) -> Json:
    header = {
        "name": "Authorization",
        "valueFrom": {"type": "Secret", "name": f"{name}-login", "key": "token"},
    }
    spec = {"description": "Tools.", "url": f"https://{name}.example.com/mcp", "headersFrom": [header]}
    return manifest("RemoteMCPServer", name, V1, spec=spec)


def uses(name: str, *tools: str, **binding: Any) -> Json:
    return {"mcp": {"server": {"kind": "RemoteMCPServer", "name": name}, "tools": list(tools), **binding}}


def _list_base_objects() -> list[Json]:
    harness = {
        "kagent": {},
        "workload": {"image": f"registry.example.com/runtime@sha256:{'1' * 64}"},
        "env": [{"name": "LOG_LEVEL", "value": "info"}],
        "substrate": {
            "workerPoolRef": {"name": "pool"},
            "snapshotPolicy": {"location": "s3://snapshots/shop"},
        },
    }
    model = {"provider": "OpenAI", "model": "small", "apiKeySecret": "openai", "apiKeySecretKey": "token"}
    return [
        manifest("Harness", "runtime", V1, spec=harness),
        manifest("ModelConfig", "model", V1, spec=model),
        manifest("ConfigMap", "prompts", data={"shared": "Help with orders."}),
        server("orders"),
        agent(AGENTS[0], tools=[uses("orders", "refund_order", requireApproval=True)]),
        *map(agent, AGENTS[1:]),
    ]


class Fleet(Repository):
    @classmethod
    def create(cls, path: Path, namespace: str = "shop-{}") -> Fleet:
        """Render and commit the repository. `{}` in the namespace stands for the environment."""
        find_program("kustomize")
        fleet = cls(path)
        fleet.write(
            {
                "base/all.yaml": to_yaml(_list_base_objects()),
                "base/kustomization.yaml": "resources: [all.yaml]",
            }
        )
        for name in ENVIRONMENTS:
            overlay = f"namespace: {namespace.format(name)}\nresources: [../base]\npatches:\n"
            fleet.write(
                {
                    f"{name}/kagent-render.yaml": config(entrypoints=[{"kustomize": "."}]),
                    f"{name}/kustomization.yaml": overlay,
                }
            )
        git(path, "init", "--quiet")
        fleet.render_all()
        fleet.commit()
        return fleet

    def render_all(self) -> None:
        result = self.print("render")
        assert result.status == 0, result.err

    def print(self, *arguments: str) -> Run:
        return run(*arguments, "--offline", cwd=self.path)

    def replace(self, old: str, new: str, path: str = "base/all.yaml") -> None:
        text = (self.path / path).read_text()
        assert old in text
        self.write({path: text.replace(old, new)})

    def add(self, directory: str, *objects: Json) -> None:
        self.write({f"{directory}/extra.yaml": to_yaml(list(objects))})
        self.replace("resources: [", "resources: [extra.yaml, ", f"{directory}/kustomization.yaml")

    def patch(self, environment: str, target: str, field: str, value: object) -> None:
        """Set a field, such as `/spec/model`, of the object `KIND/NAME` in one environment."""
        kind, name = target.split("/")
        operation = {"op": "add", "path": field, "value": value}
        entry = {"target": {"kind": kind, "name": name}, "patch": json.dumps([operation])}
        with (self.path / environment / "kustomization.yaml").open("a") as file:
            file.write(f"- {json.dumps(entry)}\n")
