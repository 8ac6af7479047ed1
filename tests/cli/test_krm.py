"""Tests for the `krm` command."""

from __future__ import annotations

import copy
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.cli.platform import AGENT_FILES
from tests.cli.team import CONFIG, FILES, edit
from tests.running import run, tree

INTERNAL = "internal.config.kubernetes.io"
LEGACY = "config.kubernetes.io"
SERVICE = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "x"}, "spec": {"on": "yes"}}


def annotations_for(path: str, index: int) -> dict[str, str]:
    """Return the annotations that an orchestrator adds to an item."""
    return {
        f"{INTERNAL}/path": path,
        f"{INTERNAL}/index": str(index),
        f"{INTERNAL}/id": "7",
        f"{LEGACY}/path": path,
        f"{LEGACY}/index": str(index),
        "config.k8s.io/id": "7",
    }


def team_items() -> list[dict[str, Any]]:
    """Return the sample project's manifests as annotated items."""
    items = []
    for name, text in FILES.items():
        for index, value in enumerate(yaml.safe_load_all(text) if name != "kagent-render.yaml" else ()):
            value["metadata"]["annotations"] = annotations_for(name, index)
            items.append(value)
    return items


def inline_config() -> dict[str, Any]:
    data: dict[str, Any] = yaml.safe_load(CONFIG)
    return {**data, "metadata": {"name": "agents"}}


def root_config(root: str = ".", **spec: object) -> dict[str, Any]:
    return {
        "apiVersion": "render.kagent.dev/v1alpha1",
        "kind": "KagentRender",
        "metadata": {"name": "agents"},
        "spec": {"root": root, **spec},
    }


@dataclass(frozen=True)
class Response:
    """The function's exit code, output and stderr."""

    status: int
    document: dict[str, Any]
    err: str

    @property
    def items(self) -> list[dict[str, Any]]:
        data: list[dict[str, Any]] = self.document["items"]
        return data

    @property
    def results(self) -> list[dict[str, Any]]:
        data: list[dict[str, Any]] = self.document.get("results", [])
        return data

    @property
    def errors(self) -> list[dict[str, Any]]:
        return [result for result in self.results if result["severity"] == "error"]

    @property
    def templates(self) -> list[dict[str, Any]]:
        return [item for item in self.items if item["kind"] == "ActorTemplate"]


def run_krm(directory: Path, items: list[Any], function: Any, *args: str) -> Response:
    """Run the function, asserting that it prints a complete ResourceList and modifies no files."""
    inputs = {"apiVersion": "config.kubernetes.io/v1", "kind": "ResourceList", "items": items}
    if function is not None:
        inputs["functionConfig"] = function
    before = tree(directory)
    completed = run("krm", *args, cwd=directory, stdin=yaml.safe_dump(inputs, sort_keys=False).encode())
    assert tree(directory) == before
    (document,) = yaml.safe_load_all(completed.out)
    assert (document["apiVersion"], document["kind"]) == (inputs["apiVersion"], inputs["kind"])
    assert document.get("functionConfig") == function
    response = Response(completed.status, document, completed.err)
    assert response.status == (1 if response.errors else 0)
    return response


@pytest.fixture(scope="module")
def directory(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("nothing")


@pytest.fixture(scope="module")
def prepared(directory: Path) -> Response:
    """Run the function on the sample manifests and an unrelated Service, without checking locks."""
    return run_krm(directory, [SERVICE, *team_items()], inline_config())


def strip_annotations(value: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of an object without the orchestrator's annotations."""
    data = copy.deepcopy(value)
    annotations = data["metadata"]["annotations"]
    for name in list(annotations):
        if name.startswith((INTERNAL, LEGACY)):
            del annotations[name]
    return data


def test_actor_templates_are_appended(prepared: Response) -> None:
    inputs = [SERVICE, *team_items()]
    assert prepared.items[: len(inputs)] == inputs
    assert {item["kind"] for item in prepared.items[len(inputs) :]} == {"ActorTemplate"}


def test_actor_templates_match_render(prepared: Response, rendered_team: Path) -> None:
    written = [yaml.safe_load(path.read_text()) for path in rendered_team.rglob("actortemplates/*.yaml")]
    data = {item["metadata"]["name"]: strip_annotations(item) for item in prepared.templates}
    assert data == {item["metadata"]["name"]: item for item in written}


def test_new_items_get_their_rendered_paths(prepared: Response, rendered_team: Path) -> None:
    for item in prepared.templates:
        annotations = item["metadata"]["annotations"]
        path = annotations[f"{INTERNAL}/path"]
        assert (rendered_team / path).is_file()
        assert annotations[f"{LEGACY}/path"] == path
        assert annotations[f"{INTERNAL}/index"] == annotations[f"{LEGACY}/index"] == "0"


def test_function_is_idempotent(prepared: Response, directory: Path) -> None:
    again = run_krm(directory, prepared.items, inline_config())
    assert again.document == prepared.document


def test_existing_actor_template_is_replaced_in_place(prepared: Response, directory: Path) -> None:
    items = copy.deepcopy(prepared.items)
    old = items.pop()
    old["spec"]["sandboxClass"] = "none"
    old["metadata"]["annotations"] = annotations_for("kept/here.yaml", 3)
    response = run_krm(directory, [old, *items], inline_config())
    assert response.status == 0
    fresh = response.items[0]
    assert fresh["spec"]["sandboxClass"] == "gvisor"
    assert {
        name: fresh["metadata"]["annotations"][name] for name in annotations_for("", 0)
    } == annotations_for("kept/here.yaml", 3)
    assert len(response.items) == len(prepared.items)


def test_older_actor_template_passes_through(prepared: Response, directory: Path) -> None:
    earlier = copy.deepcopy(prepared.items[-1])
    earlier["metadata"]["name"] = "lead-runtime-000000000000"
    response = run_krm(directory, [*team_items(), earlier], inline_config())
    assert earlier in response.items


def _as_an_item(value: Any) -> Any:
    return value


def _in_a_list(value: Any) -> Any:
    return {"apiVersion": "v1", "kind": "List", "items": [{"kind": "List", "items": [value]}]}


@pytest.mark.parametrize("hide", [_as_an_item, _in_a_list])
def test_duplicate_actor_template_is_rejected(
    hide: Callable[[Any], Any], prepared: Response, directory: Path
) -> None:
    second = copy.deepcopy(prepared.templates[0])
    second["spec"]["sandboxClass"] = "none"
    inputs = [*prepared.items, hide(second)]
    response = run_krm(directory, inputs, inline_config())
    assert response.items == inputs
    [error] = response.errors
    assert error["tags"]["reason"] == "DuplicateObject"
    assert error["resourceRef"]["name"] == second["metadata"]["name"]


def test_messages_use_original_paths_or_item_numbers(directory: Path) -> None:
    first, second = copy.deepcopy(team_items()), copy.deepcopy(team_items())
    for item in first:
        item["metadata"]["annotations"] = annotations_for("agents/here.yaml", 0)
    for item in second:
        item["metadata"].pop("annotations", None)
    response = run_krm(directory, [*first, *second], inline_config())
    messages = [error["message"] for error in response.errors]
    assert any("agents/here.yaml" in text and f"item {len(first) + 1}" in text for text in messages)
    assert "items/0" not in str(response.document["results"])


def test_orchestrator_annotations_do_not_affect_output(prepared: Response, directory: Path) -> None:
    bare = team_items()
    for item in bare:
        del item["metadata"]["annotations"]
    response = run_krm(directory, bare, inline_config())
    assert [item["metadata"]["name"] for item in response.templates] == [
        item["metadata"]["name"] for item in prepared.templates
    ]


def test_item_order_does_not_affect_output(prepared: Response, directory: Path) -> None:
    response = run_krm(directory, team_items()[::-1], inline_config())
    assert response.templates == prepared.templates


def test_secret_passes_through_without_leaking(directory: Path) -> None:
    items = team_items()
    secret = next(item for item in items if item["kind"] == "Secret")
    assert secret["stringData"]["AWS_ACCESS_KEY_ID"] == "not-kept"
    secret["stringData"] = {"AWS_ACCESS_KEY_ID": ["hunter2"]}
    response = run_krm(directory, items, inline_config())
    assert secret in response.items
    assert "hunter2" not in str(response.results) + response.err + str(response.templates)


def test_manifests_inside_list_are_compiled(prepared: Response, directory: Path) -> None:
    listed = {"apiVersion": "v1", "kind": "List", "items": team_items()}
    response = run_krm(directory, [listed], inline_config())
    assert response.items[0] == listed
    assert response.templates == prepared.templates


def test_unrelated_items_pass_through(directory: Path) -> None:
    response = run_krm(directory, [SERVICE], inline_config())
    assert (response.status, response.items, response.results) == (0, [SERVICE], [])


def break_item(kind: str, change: Callable[[dict[str, Any]], object]) -> list[dict[str, Any]]:
    """Return the sample items after applying `change` to the first item of `kind`."""
    items = team_items()
    change(next(item for item in items if item["kind"] == kind))
    return items


BROKEN = {
    "an unknown field": (
        "AgentTemplate",
        lambda item: item["spec"].update(sytemPrompt="x"),
        "UnknownField",
        "spec.sytemPrompt",
    ),
    "missing model": (
        "AgentTemplate",
        lambda item: item["spec"].update(modelConfig={"name": "none"}),
        "ModelConfigNotFound",
        "spec.modelConfig.name",
    ),
    "unpinned image": (
        "Harness",
        lambda item: item["spec"]["workload"].update(image="registry.example.com/runtime:latest"),
        "InvalidSpec",
        "spec.workload.image",
    ),
    "uncached artifact": (
        "AgentTemplate",
        lambda item: item["spec"].update(
            skills=[{"name": "triage", "source": {"oci": f"registry.example.com/triage@sha256:{'1' * 64}"}}]
        ),
        "ArtifactUnavailableOffline",
        "spec.skills[0].source",
    ),
}


@pytest.mark.parametrize(("kind", "change", "reason", "field"), BROKEN.values(), ids=BROKEN)
def test_error_is_located_and_leaves_items_unchanged(
    directory: Path, kind: str, change: Callable[[dict[str, Any]], object], reason: str, field: str
) -> None:
    items = [SERVICE, *break_item(kind, change)]
    response = run_krm(directory, items, inline_config())
    assert (response.status, response.items) == (1, items)
    error = next(result for result in response.errors if result["tags"]["reason"] == reason)
    assert error["field"]["path"].startswith(field)
    assert error["resourceRef"]["namespace"] == "team"
    assert error["file"]["path"] in FILES
    assert error["file"]["index"] == 0
    assert error["message"] in response.err
    for result in response.results:
        assert result.keys() <= {"message", "severity", "resourceRef", "field", "file", "tags"}
        assert result["severity"] in ("error", "warning", "info")
        assert all(isinstance(text, str) for text in result["tags"].values())


CONFIGS: dict[str, Any] = {
    "none": None,
    "text": "RenderConfig",
    "wrong kind": {"apiVersion": "v1", "kind": "ConfigMap", "data": {"root": "."}},
    "an unknown field": {**inline_config(), "spec": {"tarmac": "x"}},
    "wrong RenderConfig version": {**inline_config(), "apiVersion": "render.kagent.dev/v9"},
    "wrong KagentRender version": {**root_config(), "apiVersion": "render.kagent.dev/v9"},
    "empty root": root_config(""),
    "non-string root": root_config(["."]),  # type: ignore[arg-type]
    "unknown KagentRender field": root_config(".", verify=False),
    "root in parent directory": root_config("../nothing"),
    "an absolute root": root_config("/etc"),
    "missing root": root_config("x" * 5000),
    "control character in root": root_config("a\x01b"),
    "root without configuration": root_config("."),
}


@pytest.mark.parametrize("function", CONFIGS.values(), ids=CONFIGS)
def test_invalid_function_config_gives_error_result(function: Any, directory: Path) -> None:
    response = run_krm(directory, [SERVICE, *team_items()], function)
    assert response.status == 1
    assert response.items == [SERVICE, *team_items()]
    assert len(response.errors) == 1
    assert len(response.errors[0]["message"]) < 300


STDIN = {
    "empty": b"",
    "text": b"hello",
    "wrong kind": b"apiVersion: v1\nkind: List\n",
    "deep nesting": b"apiVersion: config.kubernetes.io/v1\nkind: ResourceList\nitems: " + b"[" * 100_000,
}


@pytest.mark.parametrize("data", STDIN.values(), ids=STDIN)
def test_invalid_input_still_gives_resource_list(data: bytes, directory: Path) -> None:
    completed = run("krm", cwd=directory, stdin=data)
    document = yaml.safe_load(completed.out)
    assert completed.status == 1
    assert (document["kind"], document["items"]) == ("ResourceList", [])
    assert [result["severity"] for result in document["results"]] == ["error"]


ODD_ITEMS: list[Any] = [
    None,
    "text",
    7,
    [],
    {},
    {"apiVersion": 1, "kind": ["x"]},
    {"apiVersion": "kagent.dev/v1alpha2", "kind": "AgentTemplate"},
    {"apiVersion": "kagent.dev/v1alpha2", "kind": "AgentTemplate", "metadata": "x"},
    {"apiVersion": "kagent.dev/v1alpha2", "kind": "AgentTemplate", "metadata": {"annotations": ["x"]}},
    {"apiVersion": "ate.dev/v1alpha1", "kind": "ActorTemplate", "metadata": {"annotations": {"a": 1}}},
]


def test_malformed_items_pass_through(directory: Path) -> None:
    items = [*ODD_ITEMS, *team_items()]
    assert run_krm(directory, items, inline_config()).items == items


def test_items_matching_locks_are_accepted(rendered_team: Path, prepared: Response) -> None:
    response = run_krm(rendered_team, team_items(), root_config())
    assert response.status == 0
    assert response.templates == prepared.templates


def test_items_differing_from_locks_are_rejected(rendered_team: Path) -> None:
    items = break_item("AgentTemplate", lambda item: item["spec"].update(systemPrompt="You decide."))
    response = run_krm(rendered_team, items, root_config())
    assert [error["tags"]["reason"] for error in response.errors] == ["LockStale"]
    assert "`spec.systemPrompt`" in response.errors[0]["message"]


def test_subset_of_project_is_accepted(rendered_team: Path) -> None:
    part = [item for item in team_items() if item["metadata"]["name"] not in ("lead", "helper", "search")]
    response = run_krm(rendered_team, part, root_config())
    assert response.status == 0, response.errors
    assert {item["metadata"]["labels"]["kagent.dev/agent-template"] for item in response.templates} == {
        "critic"
    }


def test_generator_returns_committed_objects(rendered_team: Path, prepared: Response) -> None:
    # kustomize passes the configuration of a generator as its only item.
    response = run_krm(rendered_team, [root_config()], root_config())
    assert response.items[0] == root_config()
    assert response.templates == sorted(prepared.templates, key=lambda item: str(item["metadata"]["name"]))


def test_generator_rejects_stale_project(team: Path) -> None:
    edit(team / "lead.yaml", "You lead.", "You decide.")
    response = run_krm(team.parent, [], root_config("team"))
    assert response.items == []
    assert [(error["tags"]["reason"], error["file"]["path"]) for error in response.errors] == [
        ("LockStale", "team/lead.yaml")
    ]


def test_generator_without_objects_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "kagent-render.yaml").write_text(CONFIG)
    assert len(run_krm(tmp_path, [], root_config()).errors) == 1


def test_root_symlink_cannot_leave_working_directory(rendered_team: Path, tmp_path: Path) -> None:
    (tmp_path / "root").symlink_to(rendered_team)
    assert len(run_krm(tmp_path, [], root_config("root")).errors) == 1


def test_vendored_artifacts_of_the_root_are_used(incident: Path) -> None:
    items = [
        value
        for path in sorted((incident / "agents").glob("*.yaml"))
        for value in yaml.safe_load_all(path.read_text())
    ]
    response = run_krm(incident.parent, items, root_config("incident"), "--no-cache")
    assert response.status == 0, response.errors
    without_root = run_krm(
        incident.parent, items, yaml.safe_load((incident / "kagent-render.yaml").read_text())
    )
    assert {error["tags"]["reason"] for error in without_root.errors} == {"ArtifactUnavailableOffline"}


@pytest.mark.parametrize("function", [root_config(strict=True), root_config()], ids=["field", "flag"])
def test_strict_makes_warnings_errors(function: dict[str, Any], incident: Path) -> None:
    model = incident / "agents/default-model.yaml"
    vertex = "  provider: GeminiVertexAI\n  model: m\n  geminiVertexAI: {projectID: p, location: global}\n"
    model.write_text(model.read_text().partition("  provider:")[0] + vertex)
    assert run("render", "--offline", cwd=incident).status == 0
    flags = () if "strict" in function["spec"] else ("--strict",)
    response = run_krm(incident, [], function, *flags)
    assert {error["tags"]["reason"] for error in response.errors} == {"CapabilityUnproven"}


def test_platform_agents_are_verified_but_add_no_items(platform: Path) -> None:
    items = [value for text in AGENT_FILES.values() for value in yaml.safe_load_all(text)]
    response = run_krm(platform, items, root_config())
    assert (response.status, response.items) == (0, items)
    items[1]["spec"]["imagePullPolicy"] = "Never"
    assert [error["tags"]["reason"] for error in run_krm(platform, items, root_config()).errors] == [
        "LockStale"
    ]


def test_retained_actor_templates_are_included(team: Path) -> None:
    edit(team / "lead.yaml", "You lead.", "You decide.")
    assert run("render", cwd=team).status == 0
    items = [
        value
        for path in sorted(team.glob("*.yaml"))
        for value in yaml.safe_load_all(path.read_text())
        if value["kind"] != "RenderConfig"
    ]
    response = run_krm(team, items, root_config())
    on_disk = {path.stem for path in team.rglob("actortemplates/*.yaml")}
    assert {item["metadata"]["name"] for item in response.templates} == on_disk
