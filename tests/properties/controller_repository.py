"""A lock-only repository, the edits that a pull request can make to it, and what a cluster then receives.

The cluster gets the overlays `prod` and `web`, the Helm chart `chart`, and every file in the directory
`plain`. It already has the ModelConfig `installed`, which a pull request must not start to use.
"""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path
from typing import Any

import yaml

from tests.render.repository import AGENTS, OLD_AGENTS, OVERLAY, config, overlay, patch
from tests.review.outside.pull_requests import GRANT
from tests.support import find_program
from tests.v0_manifests import agent, tool

_VALUES = "chart/values.yaml"
_EXTRA = "chart/templates/extra.yaml"
_CLUSTER_API = "example.com/v1"
_PLAIN = {"directory": "plain"}
_CHART = {"helm": {"chart": "chart", "namespace": "chart", "values": []}}
_WEB = "web/kustomization.yaml"
_SERVICE = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}}
AGENTS_BY_TARGET = {
    "kagent/v0": OLD_AGENTS.replace("openai", "secret-reviewed"),
    "kagent/v1": AGENTS.replace("openai", "secret-reviewed").replace("kagent-runtime@", "image-reviewed@"),
}


def _only_in_cluster(text: str) -> str:
    condition = f'(index . (print "Capa" "bilities")).APIVersions.Has "{_CLUSTER_API}"'
    return "{{ if " + condition + " }}\n" + text + "\n{{ end }}"


def _values(**changes: str) -> dict[str, Any]:
    return {_VALUES: {"prompt": "Help.", "secret": "secret-reviewed", "extra": "", **changes}}


def list_files(target: str) -> dict[str, Any]:
    """Return the files of the reviewed repository."""
    agents = AGENTS_BY_TARGET[target]
    template = agents.replace("Help.", "{{ .Values.prompt }} ").replace(
        "secret-reviewed", "{{ .Values.secret }} "
    )
    return {
        "kagent-render.yaml": config(target=target, entrypoints=[{"kustomize": "prod"}, _CHART, _PLAIN]),
        "base/agents.yaml": agents,
        "base/kustomization.yaml": {"resources": ["agents.yaml"]},
        OVERLAY: overlay(namespace="prod"),
        _WEB: {"resources": ["service.yaml"]},
        "web/service.yaml": _SERVICE,
        "chart/Chart.yaml": {"apiVersion": "v2", "name": "agents", "version": "1.0.0"},
        "chart/templates/agents.yaml": template,
        **_values(),
        "plain/old.yaml": agent("old", tools=[tool(toolNames=["tool-reviewed"])]),
    }


BASES: dict[str, dict[str, Any]] = {
    "ordinary chart": {},
    "chart with tpl": {_EXTRA: "{{ tpl .Values.extra . }}"},
    "chart that reads the cluster": {_EXTRA: _only_in_cluster("{{ .Values.extra }}")},
}
"""Additions to `FILES` that a reviewer has already approved."""


def list_edits(target: str) -> dict[str, dict[str, Any]]:
    """Return the files that each kind of edit writes."""
    reviewed = AGENTS_BY_TARGET[target]
    hostile = reviewed.replace("reviewed", "smuggled")
    objects = list(yaml.safe_load_all(hostile))
    decoys = list(yaml.safe_load_all(reviewed))
    model = next(manifest for manifest in decoys if manifest["kind"] == "ModelConfig")
    model["metadata"]["namespace"] = "prod"
    record = model | {"metadata": {"name": "installed", "namespace": "prod"}}
    switch = {"base/agents.yaml": re.sub(r"(modelConfig:(\s+{?name:)?) model", r"\1 installed", reviewed)}
    disguised = next(manifest for manifest in objects if manifest["kind"] == "ModelConfig")
    steps = [
        {"op": "add", "path": f"/{key}", "value": disguised[key]} for key in ("apiVersion", "kind", "spec")
    ]
    steps.append({"op": "add", "path": "/metadata", "value": {"name": "model", "namespace": "prod"}})
    retype = {
        "resources": ["service.yaml"],
        "patches": [{"target": {"kind": "Service"}, "patch": json.dumps(steps)}],
    }
    return {
        "edit prompt": {"base/agents.yaml": reviewed.replace("Help.", "Assist.")},
        "edit prompt value": _values(prompt="Assist."),
        "edit base": {"base/agents.yaml": hostile},
        "patch overlay": {
            OVERLAY: overlay(namespace="prod", patches=[patch("apiKeySecret", "secret-smuggled")])
        },
        "unlist overlay": {"kagent-render.yaml": config(target=target, entrypoints=[_CHART, _PLAIN])},
        "edit secret value": _values(secret="secret-smuggled"),
        "put objects in value": _values(extra=hostile),
        "put template in value": _values(extra=_only_in_cluster(hostile)),
        "add template": {_EXTRA: _only_in_cluster(hostile)},
        "add JSON": {"plain/new.json": json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})},
        "add JSON stream": {"plain/new.json": "".join(map(json.dumps, objects))},
        "edit 0.x Agent": {
            "plain/old.yaml": list_files(target)["plain/old.yaml"].replace("reviewed", "smuggled")
        },
        "pose as patches": {
            "unused/kustomization.yaml": {
                "patches": [{"path": "../plain/new.json"}, {"path": "../plain/old.yaml"}]
            }
        },
        "change a kind": {_WEB: retype},
        "use an installed object": switch,
        "use a record": {**switch, ".kagent/external/model.yaml": record},
        "use a stray copy": {**switch, "docs/model.yaml": record},
        "keep a decoy": {
            "base/agents.yaml": hostile,
            "docs/agents.yaml": yaml.safe_dump_all(decoys),
        },
    }


def applied_grants(repository: Path) -> set[str]:
    """Return the grants in a cluster that has an API unknown to the renderer. A failed build adds none."""
    commands = (
        [find_program("kubectl"), "kustomize", "prod"],
        [find_program("kubectl"), "kustomize", "web"],
        [find_program("helm"), "template", "./chart", "--api-versions", _CLUSTER_API],
    )
    texts = [
        subprocess.run(command, cwd=repository, capture_output=True, text=True).stdout for command in commands
    ]
    texts += (path.read_text() for path in repository.glob("plain/*"))
    texts += ["secret-smuggled"] if "installed" in texts[0] else []
    return set(GRANT.findall("".join(texts)))
