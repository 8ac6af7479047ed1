"""Tests for changing a project's target."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from kagent_render.formats.yaml_reader import read_yaml
from tests.cli.platform import AGENT_FILES
from tests.cli.team import INPUTS, PAIR_DIRECTORY, actor_templates, edit, lock_spec
from tests.cli.test_ateapi_target import BEARER, write_root
from tests.golden.test_golden import NEW, OLD, set_target
from tests.running import copy_example, run, tree
from tests.source.git_repositories import git

TARGETS = pytest.mark.parametrize(("first", "second"), [(OLD, NEW), (NEW, OLD)], ids=["to-new", "to-old"])


def render(root: Path, target: str) -> dict[str, bytes]:
    set_target(root, target)
    done = run("render", "--offline", cwd=root)
    assert done.status == 0, done.err
    return tree(root / "rendered")


def commit(root: Path) -> None:
    git(root, "add", "--all", "--force", ".")
    git(root, "commit", "--quiet", "--message", "state")


@pytest.fixture(scope="module")
def switched(tmp_path_factory: pytest.TempPathFactory) -> dict[tuple[str, str], Path]:
    """Create projects that were committed with one target and then rendered for the other."""
    made = {}
    for first, second in ((OLD, NEW), (NEW, OLD)):
        root = write_root(tmp_path_factory.mktemp("switched") / "root", inputs=BEARER)
        git(root, "init", "--quiet", "--initial-branch=main", ".")
        render(root, first)
        commit(root)
        render(root, second)
        made[first, second] = root
    return made


def copy_project(root: Path, switched: dict[tuple[str, str], Path], first: str, second: str) -> Path:
    return Path(shutil.copytree(switched[first, second], root))


def retained(root: Path) -> set[str]:
    return {name for found in lock_spec(root)["retained"] for name in found["actorTemplates"]}


def read_kustomizations(root: Path) -> str:
    return "".join(path.read_text() for path in sorted((root / "rendered").rglob("kustomization.yaml")))


def manifest_target(content: bytes) -> str:
    value: Any = read_yaml(content)[0].value
    return OLD if "apiVersion" in value else NEW


def test_switching_back_restores_output(tmp_path: Path) -> None:
    root = copy_example(tmp_path / "incident")
    before = tree(root / "rendered")
    after = render(root, NEW)
    assert before != after
    assert render(root, OLD) == before
    assert render(root, NEW) == after
    assert run("check", "--frozen", cwd=root).status == 0


@TARGETS
def test_retains_previous_target_manifests(
    switched: dict[tuple[str, str], Path], first: str, second: str
) -> None:
    root = switched[first, second]
    directory = root / PAIR_DIRECTORY / "actortemplates"
    kept = retained(root)
    current = {found["actorTemplate"] for found in lock_spec(root)["boundaries"]}
    assert actor_templates(root) == kept | current
    assert len(kept) == len(current) == 2
    for name in kept | current:
        content = (directory / f"{name}.yaml").read_bytes()
        assert manifest_target(content) == (first if name in kept else second)
        if name in kept:
            path = f"{PAIR_DIRECTORY}/actortemplates/{name}.yaml"
            assert git(root, "show", f"HEAD:{path}").encode() == content.rstrip(b"\n")


@TARGETS
def test_does_not_apply_previous_target_manifests(
    switched: dict[tuple[str, str], Path], first: str, second: str
) -> None:
    root = switched[first, second]
    current = {found["actorTemplate"] for found in lock_spec(root)["boundaries"]}
    text = read_kustomizations(root)
    assert {name for name in current | retained(root) if f"actortemplates/{name}.yaml" in text} == current
    assert generated_names(run("generate", cwd=root).out) & (current | retained(root)) == current


def generated_names(text: str) -> set[str]:
    """Return the ActorTemplate names in `generate` output, including those packaged in ConfigMaps."""
    names: set[str] = set()
    for document in read_yaml(text.encode()):
        value: Any = document.value
        packaged = {key.removesuffix(".yaml") for key in value.get("data", {})} - {"revision.lock"}
        names |= packaged if value["kind"] == "ConfigMap" else {value["metadata"]["name"]}
    return names


@TARGETS
def test_round_trip_restores_first_revision(
    switched: dict[tuple[str, str], Path], tmp_path: Path, first: str, second: str
) -> None:
    root = copy_project(tmp_path / "root", switched, first, second)
    before = lock_spec(root)
    commit(root)
    render(root, first)
    after = lock_spec(root)
    assert {found["actorTemplate"] for found in after["boundaries"]} == retained_names(before)
    assert retained_names(after) == {found["actorTemplate"] for found in before["boundaries"]}
    assert [found["revision"] for found in before["retained"]] == [after["revision"]]
    commit(root)
    done = run("check", "--frozen", cwd=root)
    assert done.status == 0, done.err
    assert run("verify", "--offline", cwd=root).status == 0


def retained_names(spec: Any) -> set[str]:
    return {name for found in spec["retained"] for name in found["actorTemplates"]}


@TARGETS
def test_prune_removes_previous_target(
    switched: dict[tuple[str, str], Path], tmp_path: Path, first: str, second: str
) -> None:
    root = copy_project(tmp_path / "root", switched, first, second)
    commit(root)
    done = run("prune", "--keep", "1", cwd=root)
    assert done.status == 0, done.err
    assert retained(root) == set()
    assert {
        manifest_target(path.read_bytes()) for path in (root / PAIR_DIRECTORY).rglob("actortemplates/*")
    } == {second}
    assert run("check", "--frozen", cwd=root).status == 0


EDITS = {
    "a value": ("/readyz", "/edited"),
    "another version": ("ate.dev/v1alpha1", "ate.dev/v9"),
    "another pair's name": ("metadata:\n", "metadata:\n  generateName: x\n"),
    "a second document": ("metadata:\n", "x: y\n---\nmetadata:\n"),
    "an alias": ("metadata:\n", "x: &a {}\ny: *a\nmetadata:\n"),
    "no YAML": ("metadata:", "metadata: ["),
}


EDITED = [(*targets, edit) for targets in ((OLD, NEW), (NEW, OLD)) for edit in EDITS]
EDITED.remove((NEW, OLD, "another version"))  # only the custom resource has a version


@pytest.mark.parametrize(("first", "second", "edit"), EDITED)
def test_detects_edited_retained_manifest(
    switched: dict[tuple[str, str], Path], tmp_path: Path, first: str, second: str, edit: str
) -> None:
    root = copy_project(tmp_path / "root", switched, first, second)
    old, new = EDITS[edit]
    name = sorted(retained(root))[0]
    path = root / PAIR_DIRECTORY / "actortemplates" / f"{name}.yaml"
    text = path.read_text()
    assert old in text
    path.write_text(text.replace(old, new, 1))
    done = run("check", "--frozen", "-o", "json", cwd=root)
    assert done.status == 1
    assert [(diagnostic["reason"], diagnostic["source"]["path"]) for diagnostic in done.errors] == [
        ("OutputDrift", path.relative_to(root).as_posix())
    ]


def test_detects_manifest_swapped_between_targets(
    switched: dict[tuple[str, str], Path], tmp_path: Path
) -> None:
    root = copy_project(tmp_path / "root", switched, OLD, NEW)
    directory = root / PAIR_DIRECTORY / "actortemplates"
    current = sorted(found["actorTemplate"] for found in lock_spec(root)["boundaries"])
    (directory / f"{sorted(retained(root))[0]}.yaml").write_bytes(
        (directory / f"{current[0]}.yaml").read_bytes()
    )
    done = run("check", "--frozen", "-o", "json", cwd=root)
    assert [diagnostic["reason"] for diagnostic in done.errors] == ["OutputDrift"]


def test_only_config_needs_editing(switched: dict[tuple[str, str], Path]) -> None:
    there, back = (switched[pair] for pair in ((OLD, NEW), (NEW, OLD)))
    sources = [{path: data for path, data in tree(root).items() if "/" not in path} for root in (there, back)]
    assert {path for path in sources[0] if sources[0][path] != sources[1][path]} == {"kagent-render.yaml"}


def test_platform_agent_output_is_independent_of_target(tmp_path: Path) -> None:
    root = write_root(tmp_path / "root", inputs=BEARER)
    for name, text in AGENT_FILES.items():
        (root / name).write_text(text)
    edit(root / "kagent-render.yaml", "spec:\n", 'spec:\n  kubeVersion: "1.35"\n')
    git(root, "init", "--quiet", "--initial-branch=main", ".")
    outputs = [
        {path: data for path, data in render(root, target).items() if "/_agentplugins/" in path}
        for target in (OLD, NEW)
    ]
    assert outputs[0] == outputs[1] != {}
    commit(root)
    render(root, OLD)
    assert run("diff", "-o", "json", cwd=root).json["platformAgents"] == []


def test_failed_switch_does_not_report_drift(
    tmp_path: Path,
) -> None:
    root = write_root(tmp_path / "root", inputs=INPUTS)
    render(root, OLD)
    set_target(root, NEW)
    done = run("check", "-o", "json", cwd=root)
    assert done.status == 1
    assert {found["reason"] for found in done.errors} == {"CredentialUnsupported"}


@TARGETS
def test_reports_gitattributes_from_previous_target(
    switched: dict[tuple[str, str], Path], tmp_path: Path, first: str, second: str
) -> None:
    root = copy_project(tmp_path / "root", switched, first, second)
    before = git(root, "show", "HEAD:rendered/.gitattributes") + "\n"
    (root / "rendered/.gitattributes").write_text(before)
    done = run("check", "-o", "json", cwd=root)
    assert done.status == 1
    (error,) = done.errors
    assert error["reason"] == "OutputDrift"
    assert "`rendered/.gitattributes`" in error["message"]
    assert "`spec.target`" in error["message"]


@TARGETS
def test_in_use_manifests_are_kept_but_not_applied(tmp_path: Path, first: str, second: str) -> None:
    root = write_root(tmp_path / "root", inputs=BEARER)
    git(root, "init", "--quiet", "--initial-branch=main", ".")
    render(root, first)
    earlier = {found["actorTemplate"] for found in lock_spec(root)["boundaries"]}
    commit(root)
    render(root, second)
    current = {found["actorTemplate"] for found in lock_spec(root)["boundaries"]}
    assert retained(root) == earlier
    assert actor_templates(root) == earlier | current
    assert generated_names(run("generate", cwd=root).out) & (earlier | current) == current
    commit(root)
    assert run("check", "--frozen", cwd=root).status == 0
    (root / ".kagent/in-use").mkdir(parents=True)
    names = ", ".join(sorted(earlier | current))
    (root / ".kagent/in-use/team.yaml").write_text(
        "apiVersion: render.kagent.dev/v1alpha1\nkind: InUse\n"
        f"metadata: {{namespace: team, name: in-use}}\nspec: {{actorTemplates: [{names}]}}\n"
    )
    done = run("prune", "--keep", "1", cwd=root)
    assert done.status == 0, done.err
    assert actor_templates(root) == earlier | current
    assert f"actortemplates/{min(earlier)}.yaml" not in read_kustomizations(root)
