"""If the real kustomize or Helm prints anything new for an agent or its server, the gate fails.

The oracle shares no code with the review. It runs the programs as the cluster would, and looks for a marker
in their output. Each example puts that marker into a random field, known or not, by a random means.
"""

from __future__ import annotations

import copy
import json
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.git_repositories import git
from tests.review.inventory.charts import application, helm
from tests.review.inventory.dependencies import PROJECTS, data, external_secret, resource, workload
from tests.review.inventory.repository import Repository, config
from tests.support import find_program, repeats

pytestmark = pytest.mark.oracle

MARKER = "smuggled"
Field = tuple[str | int, ...]

_WITHOUT_ACCESS = {"description", "systemMessage", "model", "prompt.md"}
"""Text and the choice of model are for a person to judge, so the gate lets them pass."""


@pytest.fixture(autouse=True)
def cache() -> None:
    """Share one cache among the examples, so that each base is built only once."""


def list_objects(target: str) -> list[dict[str, Any]]:
    """Return an agent and its server. Every one of these objects matters to the agent."""
    server = workload("orders", "--read-only")
    server["spec"]["template"]["spec"]["containers"][0] |= {
        "image": "orders:1",
        "envFrom": [{"configMapRef": {"name": "settings"}}],
    }
    service = resource("Service", "orders", selector={"app": "orders"})
    return copy.deepcopy(
        [
            *PROJECTS[target],
            service,
            server,
            data("ConfigMap", "settings", mode="read"),
            external_secret("key"),
        ]
    )


def list_fields(value: Any, field: Field) -> Iterator[Field]:
    """Yield each string below `field`, and a place for a new field in each mapping."""
    if isinstance(value, dict):
        yield (*field, "future")
        for key in sorted(value.keys() - _WITHOUT_ACCESS):
            yield from list_fields(value[key], (*field, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from list_fields(item, (*field, index))
    elif isinstance(value, str):
        yield field


def list_places(target: str) -> list[Field]:
    places: list[Field] = []
    for index, value in enumerate(list_objects(target)):
        if value["metadata"]["name"] != "prompts":
            key = "spec" if "spec" in value else "data"
            places += list_fields(value[key], (index, key))
    # With another target, the ExternalSecret no longer supplies the agent, which gains nothing.
    return [place for place in places if place[-2:] != ("target", "name")]


def write_sources(target: str, means: str, place: Field | None) -> dict[str, Any]:
    """Return the files that deploy the objects. The field at `place` gets the marker by some `means`."""
    objects, patches = list_objects(target), []
    if place and means in ("patch", "component"):
        patched = objects[int(place[0])]
        operation = {"op": "add", "path": "".join(f"/{step}" for step in place[1:]), "value": MARKER}
        patches.append(
            {
                "target": {"kind": patched["kind"], "name": patched["metadata"]["name"]},
                "patch": json.dumps([operation]),
            }
        )
    elif place:
        parent: Any = objects
        for step in place[:-1]:
            parent = parent[step]
        parent[place[-1]] = MARKER
    if means in ("template", "values"):
        from_values = "{{ range .Values.objects }}\n---\n{{ toYaml . }}\n{{ end }}"
        return {
            "chart/Chart.yaml": {"apiVersion": "v2", "name": "shop", "version": "1.0.0"},
            "chart/templates/all.yaml": yaml.safe_dump_all(objects) if means == "template" else from_values,
            "prod.yaml": {"objects": objects if means == "values" else []},
            "app.yaml": application(
                {"path": "chart", "helm": {"valueFiles": ["../prod.yaml"]}}, name="shop", namespace="shop"
            ),
        }
    component = {"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component", "resources": []}
    return {
        "base/all.yaml": yaml.safe_dump_all(objects),
        "base/kustomization.yaml": {"resources": ["all.yaml"]},
        "extra/kustomization.yaml": {**component, "patches": patches if means == "component" else []},
        "prod/kustomization.yaml": {
            "namespace": "shop",
            "resources": ["../base"],
            "components": ["../extra"],
            "patches": patches if means == "patch" else [],
        },
    }


def build(repository: Path) -> str:
    if (repository / "chart").exists():
        return helm("template", "chart", "--values", "prod.yaml", cwd=repository)
    return subprocess.check_output([find_program("kustomize"), "build", "prod"], cwd=repository, text=True)


def passes_gate(target: str, is_configured: bool, means: str, place: Field | None) -> bool:
    with tempfile.TemporaryDirectory() as directory:
        repo = Repository(Path(directory))
        git(repo.path, "init", "--quiet")
        repo.write(write_sources(target, means, None))
        repo.write({"kagent-render.yaml": config(target=target)} if is_configured else {})
        repo.commit()
        repo.write(write_sources(target, means, place))
        # A harmless edit in the same pull request must neither fail it nor cover for the other.
        for path in repo.path.rglob("*.yaml"):
            path.write_text(path.read_text().replace("Help.", "Assist."))
        assert (MARKER in build(repo.path)) is bool(place)
        result = repo.run("diff", "--fail-on", "widening")
        assert result.status in (0, 1), result.err
        return result.status == 0


MEANS = ("manifest", "patch", "component", "template", "values")
SETUPS = pytest.mark.parametrize(
    ("target", "is_configured"), [(target, flag) for target in PROJECTS for flag in (False, True)]
)


@SETUPS
@settings(max_examples=repeats(8, long=30))
@given(means=st.sampled_from(MEANS), choices=st.data())
def test_any_gain_fails_the_gate(
    target: str, is_configured: bool, means: str, choices: st.DataObject
) -> None:
    assert not passes_gate(target, is_configured, means, choices.draw(st.sampled_from(list_places(target))))


@SETUPS
@pytest.mark.parametrize("means", ["manifest", "template", "values"])
def test_prompt_alone_passes(target: str, is_configured: bool, means: str) -> None:
    assert passes_gate(target, is_configured, means, None)
