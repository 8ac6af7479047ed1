"""Test the entry points and the target that `init` proposes."""

from __future__ import annotations

import shutil
import subprocess
from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from tests.render.repository import (
    AGENTS,
    OLD_AGENTS,
    OVERLAY,
    PLATFORM,
    Repository,
    agent,
    application,
    config,
    flux,
    overlay,
    patch,
)
from tests.running import run, tree
from tests.support import find_program

pytestmark = pytest.mark.oracle


@pytest.fixture(autouse=True)
def _without_project(repo: Repository) -> None:
    repo.write({"kagent-render.yaml": None})


def init(repo: Repository, directory: str = ".", *flags: str) -> Any:
    """Run `init`, and return the `spec` that it writes."""
    result = run("init", directory, *flags, cwd=repo.path)
    assert result.status == 0, result.err
    return yaml.safe_load((repo.path / directory / "kagent-render.yaml").read_text())["spec"]


def refuse(repo: Repository, directory: str) -> str:
    before = tree(repo.path)
    result = run("init", directory, cwd=repo.path)
    assert (result.status, tree(repo.path)) == (2, before)
    return result.err


@pytest.mark.parametrize(
    ("deployer", "directory"), [(flux(), "base"), (application(), "base"), (flux("./"), "base/new")]
)
def test_does_not_write_where_a_deployer_applies_every_file(
    repo: Repository, deployer: object, directory: str
) -> None:
    repo.write({"cluster/agents.yaml": deployer, "base/kustomization.yaml": None})
    assert "cluster/agents.yaml" in refuse(repo, directory)
    repo.write({"base/kustomization.yaml": {"resources": ["agents.yaml"]}})
    init(repo, directory)


def test_lists_the_flux_kustomization_that_deploys_the_directory(repo: Repository) -> None:
    files = {
        "base/agents.yaml": AGENTS.replace("gpt-5-mini", "${MODEL}"),
        "cluster/agents.yaml": flux(targetNamespace="prod", postBuild={"substitute": {"MODEL": "large"}}),
        "cluster/root.yaml": flux("./cluster", "root"),
        "cluster/team.yaml": flux("./team", "team"),
        "team/agents.yaml": AGENTS,
    }
    repo.write(files)
    assert init(repo, "base", "--target=ateapi/v1")["entrypoints"] == [{"flux": "../cluster/agents.yaml"}]
    assert "large" in repo.render(root="base")
    assert (repo.path / "base/rendered/prod").is_dir()


def test_lists_a_parent_that_patches_the_deployer(repo: Repository) -> None:
    parent = flux("./apps", "root", patches=[patch("targetNamespace", "prod", "Kustomization")])
    repo.write({"apps/agents.yaml": flux(), "cluster/root.yaml": parent})
    assert init(repo, "base")["entrypoints"] == [{"flux": "../cluster/root.yaml"}]
    repo.render()
    assert (repo.path / "base/rendered/prod").is_dir()


def test_keeps_other_entry_points_and_ignores_other_overlays_of_the_base(repo: Repository) -> None:
    repo.write(
        {
            "team/prod/kustomization.yaml": {"resources": ["../../base"]},
            "team/test/kustomization.yaml": {"resources": ["../../base"], "namespace": "test"},
            "apps/prod.yaml": application("team/prod"),
            "apps/other.yaml": application("prod"),
            OVERLAY: overlay(patches=[patch("model", "large")]),
        }
    )
    assert init(repo, "team")["entrypoints"] == [{"argocd": "../apps/prod.yaml"}, {"kustomize": "test"}]


def test_names_conflicting_deployers_of_the_directory(repo: Repository, snapshot: SnapshotAssertion) -> None:
    repo.write({f"{name}/agents.yaml": flux(patches=[patch("model", name)]) for name in ("prod", "test")})
    assert refuse(repo, "base") == snapshot
    assert run("init", cwd=repo.path).status == 0
    assert repo.run("render").errors == []


def test_environments_in_one_file_must_be_split(repo: Repository, snapshot: SnapshotAssertion) -> None:
    apps = [
        application(kustomize={"patches": [patch("model", name)]}) | {"metadata": {"name": name}}
        for name in ("prod", "test")
    ]
    repo.write({"apps.yaml": yaml.safe_dump_all(apps)})
    assert refuse(repo, ".") == snapshot
    repo.write({"kagent-render.yaml": config()})
    assert [(error["reason"], error["hint"]) for error in repo.run("render").errors] == snapshot


@pytest.mark.parametrize(
    "fields", [{"resources": ["agents.yaml", "https://example.com/base"]}, {"helmCharts": [{"name": "a"}]}]
)
def test_target_does_not_depend_on_the_build(repo: Repository, fields: dict[str, Any]) -> None:
    expected = init(repo)
    # The broken build may have lost a base, which must not be listed in its place.
    assert expected.pop("entrypoints") == [{"kustomize": "base"}]
    kustomization = {"resources": ["agents.yaml"], **fields}
    repo.write({"kagent-render.yaml": None, "base/kustomization.yaml": kustomization})
    assert init(repo) == expected
    assert expected["target"] == "kagent/v1"


def test_target_for_a_chart_that_needs_values(repo: Repository) -> None:
    find_program("helm")
    template = AGENTS.replace("gpt-5-mini", '{{ required "set a model" .Values.model }}')
    chart = {"apiVersion": "v2", "name": "agents", "version": "1.0.0"}
    repo.write({"team/chart/Chart.yaml": chart, "team/chart/templates/agents.yaml": template})
    assert init(repo, "team")["target"] == "kagent/v1"


MODEL, AGENT = OLD_AGENTS.split("---\n")
TEMPLATE = "apiVersion: kagent.dev/v1alpha2\nkind: Agent\nmetadata:\n  name: a\n{% if team %}\n"


@pytest.mark.parametrize("mistake", ["tools: 3", "tools: a: b"])
def test_names_a_mistake_instead_of_excluding_the_agent(repo: Repository, mistake: str) -> None:
    agent = AGENT.replace("Help.", "Be {{ .AgentName }}.\n    stream: true").replace("tools: []", mistake)
    repo.write({"base/agents.yaml": OLD_AGENTS, "porter.yaml": agent.replace("clerk", "porter")})
    repo.write({"base/kustomization.yaml": None})
    message = run("init", cwd=repo.path).err
    ((reason, path),) = repo.findings()
    assert f"error[{reason}]" in message
    assert f"--> {path}:" in message


@pytest.mark.parametrize("text", [TEMPLATE, AGENT.replace("clerk", "{{ name }}")], ids=["statement", "value"])
def test_excludes_a_template_and_says_so(repo: Repository, text: str) -> None:
    repo.write({"base/agents.yaml": OLD_AGENTS, "scaffold/[new].yaml": text})
    message = run("init", cwd=repo.path).err
    assert "`scaffold/[new].yaml`" in message
    assert "YAMLInvalid" not in message
    assert "name: clerk" in repo.render()


def test_does_not_exclude_a_template_that_is_built(repo: Repository) -> None:
    repo.write({"new/agent.yaml": TEMPLATE, "new/kustomization.yaml": {"resources": ["agent.yaml"]}})
    assert "sources" not in init(repo)


def sample(metadata: str, kind: str = "Agent", version: str = "kagent.dev/v1alpha2") -> str:
    return f"apiVersion: {version}\nkind: {kind}\nmetadata: {{{metadata}}}\nspec: {{}}\n"


SAMPLE = sample("name: sample, namespace: <team>")


@pytest.mark.parametrize(
    "text",
    [
        MODEL.replace("name: model", "name: model, namespace: <team>") + f"---\n{SAMPLE}",
        sample("name: YOUR_AGENT"),
        sample("name: sample, namespace: [team]"),
        sample("name: sample, namespace: my.team"),
        sample("name: <name>", "Agent", "api.kagent.dev/v1alpha3"),
        sample("name: <name>", "AgentTemplate") + "---\n" + sample("name: <name>", "Harness"),
        sample("name: <name>", "PlatformAgent", "kubeagents.x-k8s.io/v1alpha1"),
    ],
    ids=["namespace", "name", "list", "dot", "kagent 1.x", "proposal", "kube-agents"],
)
def test_excludes_a_sample_and_says_so(repo: Repository, text: str) -> None:
    repo.write({"base/agents.yaml": OLD_AGENTS})
    expected = init(repo) | {"sources": ["!docs/setup.yaml"]}
    repo.write({"kagent-render.yaml": None, "docs/setup.yaml": text})
    message = run("init", cwd=repo.path).err
    assert "excluded the sample `docs/setup.yaml`" in message
    assert "InvalidSpec" not in message
    assert yaml.safe_load((repo.path / "kagent-render.yaml").read_text())["spec"] == expected
    assert "name: clerk" in repo.render()


def test_excludes_the_other_files_of_a_sample_but_not_a_mistyped_one(repo: Repository) -> None:
    harness = sample("name: runtime, namespace: <team>", "Harness")
    repo.write({"base/agents.yaml": OLD_AGENTS, "docs/agent.yaml": SAMPLE, "docs/harness.yaml": harness})
    repo.write({"base/harness.yaml": sample("name: runtime, namespace: Shop", "Harness")})
    assert init(repo)["sources"] == ["!docs/agent.yaml", "!docs/harness.yaml"]


def test_agent_with_a_variable_stops_the_first_render(repo: Repository) -> None:
    harness = sample("name: runtime, namespace: $TEAM", "Harness")
    repo.write({"new/agent.yaml": sample("name: clerk, namespace: $TEAM"), "new/harness.yaml": harness})
    run("init", "new", cwd=repo.path)
    assert "sources" not in yaml.safe_load((repo.path / "new/kagent-render.yaml").read_text())["spec"]
    assert "metadata.namespace" in [error["field"] for error in repo.run("render", "new").errors]


def test_excludes_a_sample_that_is_the_only_agent(repo: Repository) -> None:
    repo.write({"docs/setup.yaml": SAMPLE})
    assert init(repo, "docs")["sources"] == ["!setup.yaml"]
    assert repo.run("render", "docs").errors == []


@pytest.mark.parametrize(
    "files",
    [
        {"new/agent.yaml": f"{SAMPLE}---\n{AGENT.replace('clerk', 'porter')}"},
        {"new/agent.yaml": f"{SAMPLE}---\n{AGENT.replace('kagent.dev', 'kagent.io')}"},
        {"new/agent.yaml": sample("namespace: team")},
        {"new/agent.yaml": sample("name: sample, labels: {team: <team>}")},
        {"new/agent.yaml": SAMPLE, "new/kustomization.yaml": {"resources": ["agent.yaml"]}},
        {"new/agent.yaml": SAMPLE, "new/kustomization.yaml": {"resources": ["agent.yaml", "gone.yaml"]}},
        {"new/agent.yaml": SAMPLE, "flux.yaml": flux("./new")},
        {"new/agent.yaml": SAMPLE, "argo.yaml": application("new")},
        {".kagent/external/agent.yaml": SAMPLE},
        {"new/agent.yaml": sample("name: sample, namespace: '${NAMESPACE}'")},
        {"new/agent.yaml": sample("name: agent-$TEAM")},
    ],
    ids=[
        "valid agent",
        "header",
        "no name",
        "label",
        "kustomize",
        "failed build",
        "Flux",
        "Argo",
        "external",
        "variable namespace",
        "variable name",
    ],
)
def test_keeps_a_file_that_may_define_a_running_agent(repo: Repository, files: dict[str, Any]) -> None:
    repo.write({"base/agents.yaml": OLD_AGENTS, **files})
    assert "sources" not in init(repo)


def test_every_environment_renders_beside_a_broken_build(repo: Repository) -> None:
    for name in ("prod", "test"):
        repo.write({f"{name}/kustomization.yaml": overlay(patches=[patch("model", name)])})
    repo.write(
        {
            "other/model.yaml": MODEL.replace("name: model", "name: other"),
            "other/kustomization.yaml": {"resources": ["model.yaml", "https://example.com/base"]},
        }
    )
    assert run("init", cwd=repo.path).status == 0
    for name in ("prod", "test"):
        assert f"model: {name}" in repo.render(root=f"environments/{name}")


def write_wrapper(repo: Repository, objects: str = OLD_AGENTS, *, is_packaged: bool = True) -> None:
    """Replace the base with the chart `platform`, which depends on a chart that is named like kagent's."""
    helm, chart = find_program("helm"), {"apiVersion": "v2", "name": "kagent", "version": "1.0.0"}
    dependency = {"name": "kagent", "version": "1.0.0", "repository": "oci://example.com/charts"}
    model = "{{ .Release.Name }}-{{ .Values.size }}"
    shutil.rmtree(repo.path / "base")
    repo.write(
        {
            "platform/Chart.yaml": chart | {"name": "platform", "dependencies": [dependency]},
            "platform/values.yaml": {"kagent": {"size": "small"}},
            "platform/charts/kagent/Chart.yaml": chart,
            "platform/charts/kagent/README.md": "Install each CustomResourceDefinition first.",
            "platform/charts/kagent/templates/all.yaml": objects.replace("gpt-5-mini", model),
        }
    )
    if is_packaged:
        subprocess.run([helm, "package", "kagent"], cwd=repo.path / "platform/charts", check=True)
        shutil.rmtree(repo.path / "platform/charts/kagent")


@pytest.mark.parametrize("is_packaged", [True, False])
def test_finds_kagents_chart_in_a_wrapper(repo: Repository, is_packaged: bool) -> None:
    write_wrapper(repo, is_packaged=is_packaged)
    assert init(repo)["entrypoints"] == [{"helm": {"chart": "platform"}}]
    assert "model: platform-small" in repo.render("--strict")


def test_project_can_be_in_the_wrapper(repo: Repository) -> None:
    write_wrapper(repo)
    init(repo, "platform")
    assert "model: platform-small" in repo.render(root="platform")
    assert repo.run("check").status == 0


def test_unlisted_wrapper_is_reported(repo: Repository) -> None:
    write_wrapper(repo)
    repo.write({"kagent-render.yaml": config(target="kagent/v0"), "agents.yaml": OLD_AGENTS})
    assert repo.findings("warning") == [("AgentNotCompiled", "platform/charts/kagent-1.0.0.tgz")]
    repo.write({"kagent-render.yaml": config(target="kagent/v0", sources=["!platform"])})
    assert repo.findings("warning") == []


def test_chart_without_agents_gets_no_target(repo: Repository) -> None:
    write_wrapper(repo, MODEL)
    assert "target" not in init(repo)
    repo.render()


def test_wrapper_without_its_dependency_is_named(repo: Repository) -> None:
    write_wrapper(repo)
    repo.write({".gitignore": "*.tgz"})
    assert "warning: `platform/Chart.yaml`" in run("init", cwd=repo.path).err


def test_each_release_of_a_chart_keeps_its_name_namespace_and_values(repo: Repository) -> None:
    write_wrapper(repo)
    for name in ("prod", "test"):
        helm = {"releaseName": "ai", "valueFiles": ["values.yaml", f"values-{name}.yaml"]}
        repo.write({f"apps/{name}.yaml": application("platform", helm=helm)})
        repo.write({f"platform/values-{name}.yaml": {"kagent": {"size": name}}})
    assert "warning" not in run("init", cwd=repo.path).err
    for name in ("prod", "test"):
        assert f"model: ai-{name}" in repo.render(root=f"environments/{name}")
        assert (repo.path / f"environments/{name}/rendered/argo").is_dir()


def test_inline_values_of_a_wrapper_are_reported(repo: Repository) -> None:
    write_wrapper(repo)
    repo.write({"app.yaml": application("platform", helm={"valuesObject": {"kagent": {"size": "large"}}})})
    assert "BuildUnsupported" in run("init", cwd=repo.path).err
    assert repo.findings("warning") == [("BuildUnsupported", "app.yaml")]


@pytest.mark.parametrize(
    ("api", "kind", "target"),
    [
        ("kubeagents.x-k8s.io/v1alpha1", "AgentPlugin", None),
        ("kagent.dev/v1alpha2", "RemoteMCPServer", None),
        ("kagent.dev/v1alpha2", "AgentTemplate", "ateapi/v1"),
    ],
)
def test_target_needs_evidence_of_an_agent(bare: Repository, api: str, kind: str, target: str | None) -> None:
    text = f"apiVersion: {api}\nkind: {kind}\nmetadata:\n" + '  name: {{ required "set it" .Values.name }}\n'
    chart = {"apiVersion": "v2", "name": "chart", "version": "1.0.0"}
    bare.write({"chart/Chart.yaml": chart, "chart/templates/a.yaml": text})
    assert run("init", cwd=bare.path).status == 0
    assert yaml.safe_load((bare.path / "kagent-render.yaml").read_text())["spec"].get("target") == target


REDIRECT = {**patch("path", "./base"), "target": {"kind": "Kustomization", "name": "agents"}}


@pytest.mark.parametrize(
    ("path", "patched", "inline"),
    [
        ("./base", {"interval": "1h"}, []),
        ("./none", {"path": "./base"}, []),
        ("./none", {"force": True}, [REDIRECT]),
    ],
)
def test_clusters_with_their_own_variables_and_patches_get_projects(
    repo: Repository, path: str, patched: Any, inline: Any
) -> None:
    variables = {"substituteFrom": [{"kind": "ConfigMap", "name": "vars"}]}
    shared = flux(path, postBuild=variables)
    repo.write({"base/agents.yaml": AGENTS.replace("Help.", "'Help in ${CLUSTER}.'")})
    repo.write({"shared/agents.yaml": shared, "shared/kustomization.yaml": {"resources": ["agents.yaml"]}})
    for name in ("north", "south"):
        values = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "vars"}}
        repo.write(
            {
                f"clusters/{name}/sync.yaml": flux(f"./clusters/{name}", "flux-system"),
                f"clusters/{name}/vars.yaml": values | {"data": {"CLUSTER": name}},
                f"clusters/{name}/patch.yaml": shared | {"spec": patched},
                f"clusters/{name}/kustomization.yaml": {
                    "resources": ["sync.yaml", "vars.yaml", "../../shared"],
                    "patches": [{"path": "patch.yaml"}, *inline],
                },
            }
        )
    assert run("init", cwd=repo.path).status == 0
    for name in ("north", "south"):
        assert f"Help in {name}." in repo.render(root=f"environments/{name}")


@pytest.mark.parametrize("is_agent_built", [True, False])
def test_plain_agents_are_listed_only_if_no_build_has_one(repo: Repository, is_agent_built: bool) -> None:
    repo.write({"base/agents.yaml": AGENTS if is_agent_built else PLATFORM, "lab/a.yaml": agent("scout")})
    plain = [] if is_agent_built else [{"directory": "lab"}]
    message = run("init", cwd=repo.path).err
    settings = yaml.safe_load((repo.path / "kagent-render.yaml").read_text())
    assert settings["spec"]["entrypoints"] == [{"kustomize": "base"}, *plain]
    assert ("warning[AgentNotCompiled]" in message) is is_agent_built
