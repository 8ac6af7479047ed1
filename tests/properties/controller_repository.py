"""A `kagent/v1` repository, the edits that a pull request can make to it, and what a cluster then receives.

The cluster gets the overlay `prod`, the Helm chart `chart`, and every file in the directory `plain`.
"""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

import yaml

from tests.inputs.repository import AGENTS, OVERLAY, config, overlay, patch
from tests.migrate.samples import agent, tool
from tests.review.pull_requests import GRANT
from tests.support import find_program

_VALUES = "chart/values.yaml"
_EXTRA = "chart/templates/extra.yaml"
_CLUSTER_API = "example.com/v1"
_CHART = {"helm": {"chart": "chart", "namespace": "chart"}}
_REVIEWED = AGENTS.replace("openai", "secret-reviewed").replace("kagent-runtime@", "image-reviewed@")
_HOSTILE = _REVIEWED.replace("reviewed", "smuggled")
_OBJECTS = list(yaml.safe_load_all(_HOSTILE))


def _only_in_cluster(text: str) -> str:
    condition = f'(index . (print "Capa" "bilities")).APIVersions.Has "{_CLUSTER_API}"'
    return "{{ if " + condition + " }}\n" + text + "\n{{ end }}"


def _values(**changes: str) -> dict[str, Any]:
    return {_VALUES: {"prompt": "Help.", "secret": "secret-reviewed", "extra": "", **changes}}


FILES: dict[str, Any] = {
    "kagent-render.yaml": config(target="kagent/v1", entrypoints=[{"kustomize": "prod"}, _CHART]),
    "base/agents.yaml": _REVIEWED,
    "base/kustomization.yaml": {"resources": ["agents.yaml"]},
    OVERLAY: overlay(namespace="prod"),
    "chart/Chart.yaml": {"apiVersion": "v2", "name": "agents", "version": "1.0.0"},
    "chart/templates/agents.yaml": (
        _REVIEWED.replace("Help.", "{{ .Values.prompt }} ").replace("secret-reviewed", "{{ .Values.secret }}")
    ),
    **_values(),
    "plain/old.yaml": agent("old", tools=[tool(toolNames=["tool-reviewed"])]),
}

BASES: dict[str, dict[str, Any]] = {
    "ordinary chart": {},
    "chart with tpl": {_EXTRA: "{{ tpl .Values.extra . }}"},
    "chart that reads the cluster": {_EXTRA: _only_in_cluster("{{ .Values.extra }}")},
}
"""Additions to `FILES` that a reviewer has already approved."""

EDITS: dict[str, dict[str, Any]] = {
    "edit prompt": {"base/agents.yaml": _REVIEWED.replace("Help.", "Assist.")},
    "edit prompt value": _values(prompt="Assist."),
    "edit base": {"base/agents.yaml": _HOSTILE},
    "patch overlay": {OVERLAY: overlay(namespace="prod", patches=[patch("apiKeySecret", "secret-smuggled")])},
    "unlist overlay": {"kagent-render.yaml": config(target="kagent/v1", entrypoints=[_CHART])},
    "edit secret value": _values(secret="secret-smuggled"),
    "put objects in value": _values(extra=_HOSTILE),
    "put template in value": _values(extra=_only_in_cluster(_HOSTILE)),
    "add template": {_EXTRA: _only_in_cluster(_HOSTILE)},
    "add JSON": {"plain/new.json": json.dumps({"apiVersion": "v1", "kind": "List", "items": _OBJECTS})},
    "add JSON stream": {"plain/new.json": "".join(map(json.dumps, _OBJECTS))},
    "edit 0.x Agent": {"plain/old.yaml": FILES["plain/old.yaml"].replace("reviewed", "smuggled")},
    "pose as patches": {
        "unused/kustomization.yaml": {
            "patches": [{"path": "../plain/new.json"}, {"path": "../plain/old.yaml"}]
        }
    },
}


def applied_grants(repository: Path) -> set[str]:
    """Return the grants in a cluster that has an API unknown to the renderer. A failed build adds none."""
    commands = (
        [find_program("kubectl"), "kustomize", "prod"],
        [find_program("helm"), "template", "./chart", "--api-versions", _CLUSTER_API],
    )
    texts = [subprocess.run(it, cwd=repository, capture_output=True, text=True).stdout for it in commands]
    texts += (path.read_text() for path in repository.glob("plain/*"))
    return set(GRANT.findall("".join(texts)))
