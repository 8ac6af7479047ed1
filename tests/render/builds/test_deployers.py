"""Test Flux Kustomizations and Argo CD Applications as input."""

from __future__ import annotations

import subprocess
from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from kagent_render.sources.builds.running.substitution import substitute
from kagent_render.sources.builds.running.variables import Variables
from tests.render.repository import (
    AGENTS,
    Repository,
    application,
    config,
    flux,
    patch,
)
from tests.sample_manifests import build_manifest
from tests.support import find_program

pytestmark = pytest.mark.oracle

FROM_CONFIG_MAP = {"kind": "ConfigMap", "name": "settings"}
FROM_SECRET = {"kind": "Secret", "name": "settings"}


def settings(kind: str, **data: str) -> dict[str, Any]:
    return build_manifest("v1", kind, "settings", namespace=None, data=data)


def use_model(repo: Repository, text: str) -> None:
    repo.write({"base/agents.yaml": AGENTS.replace("gpt-5-mini", text)})


@pytest.mark.parametrize(
    ("deployer", "expected"),
    [
        (flux(targetNamespace="prod"), "atespace: prod"),
        (flux("./", targetNamespace="prod"), "atespace: prod"),
        (flux(patches=[patch("model", "large")]), "large"),
        (flux(commonMetadata={"labels": {"tier": "gold"}}), "tier: gold"),
        (flux(components=["../missing"], ignoreMissingComponents=True), "atespace: shop"),
        (flux(buildMetadata=["originAnnotations"], ignore=[{"target": {"kind": "Job"}}]), "atespace: shop"),
        (application(), "atespace: argo"),
        (application(".", directory={"recurse": True, "include": "{base,other}/*.yaml"}), "atespace: argo"),
        (application("."), "atespace: shop"),
        (application(kustomize={"namespace": "prod", "images": ["a=b:1"]}), "atespace: prod"),
        (application(kustomize={"patches": [patch("model", "large")]}), "large"),
    ],
)
def test_deployer_settings_are_applied(repo: Repository, deployer: object, expected: str) -> None:
    repo.write({"cluster/agents.yaml": deployer})
    assert expected in repo.render()
    assert len(repo.run("check").json["agents"]) == 1


@pytest.mark.parametrize(
    "files",
    [
        {"a.yaml": flux(patchesJson6902=[{}])},
        {"a.yaml": flux(), ".sourceignore": "/*\n!/cluster/\n"},
        {
            "a.yaml": flux(sourceRef={"name": "a"}),
            "b.yaml": {**flux(name="a", ignore="base/k*"), "kind": "GitRepository"},
        },
        {"a.yaml": flux(ignore=[{"paths": ["/spec"]}])},
        {"a.yaml": application(plugin={"name": "envsubst"})},
        {"a.yaml": application(kustomize={"commonAnnotationsEnvsubst": True})},
        {"a.yaml": application(), "base/.argocd-source.yaml": "kustomize: {}"},
    ],
)
def test_option_that_is_not_followed_is_an_error(repo: Repository, files: dict[str, Any]) -> None:
    repo.write(files)
    assert repo.findings() == [("BuildUnsupported", "a.yaml")]


@pytest.mark.parametrize(
    ("source", "is_reported"),
    [
        ({"path": "ba{{ rest }}"}, True),
        ({"path": "{{ .agents }}"}, True),
        ({"path": "{{ .other }}"}, False),
        ({"path": "web", "helm": {"valuesObject": {"path": "/"}}}, False),
    ],
)
def test_application_set_is_reported(repo: Repository, source: object, is_reported: bool) -> None:
    generator = {"list": {"elements": [{"agents": "./base", "other": "web"}]}}
    spec = {"generators": [generator], "template": {"spec": {"source": source}}}
    repo.write({"a.yaml": {**application(), "kind": "ApplicationSet", "spec": spec}})
    assert repo.findings("warning") == ([("BuildUnsupported", "a.yaml")] if is_reported else [])


@pytest.mark.parametrize(
    ("kind", "options", "is_reported"),
    [
        ("ExternalArtifact", {"patches": [patch("model", "large")]}, True),
        ("OCIRepository", {"path": "./", "patches": [patch("model", "large")]}, True),
        ("Bucket", {"postBuild": {"substitute": {"A": "b"}}}, True),
        ("ExternalArtifact", {"patches": [patch("replicas", 2, "Deployment")]}, False),
        ("OCIRepository", {"path": "./base", "patches": [patch("model", "large")]}, False),
    ],
)
def test_change_inside_an_artifact_is_reported(
    repo: Repository, kind: str, options: dict[str, Any], is_reported: bool
) -> None:
    use_model(repo, "a${A}")
    repo.write({"a.yaml": flux(**{"path": "./staging", **options}, sourceRef={"kind": kind, "name": "apps"})})
    assert (("BuildUnsupported", "a.yaml") in repo.findings("warning")) is is_reported


def test_change_that_a_parent_adds_to_an_artifact_is_reported(repo: Repository) -> None:
    child = flux("./staging", sourceRef={"kind": "OCIRepository", "name": "apps"})
    added = patch("patches", [patch("model", "large")], "Kustomization")
    repo.write({"apps/agents.yaml": child, "root.yaml": flux("./apps", "root", patches=[added])})
    assert [reason for reason, _ in repo.findings("warning")] == ["BuildUnsupported"]


SIZE = {"substitute": {"SIZE": "large"}}
SETTINGS_DEPLOYERS = {
    "its own variables": {"b.yaml": flux("./settings", "settings", postBuild=SIZE)},
    "from its parent": {
        "b.yaml": flux("./infra", "infra", patches=[patch("postBuild", SIZE, "Kustomization")]),
        "infra/settings.yaml": flux("./settings", "settings"),
    },
    "from itself": {
        "b.yaml": flux("./settings", "settings", postBuild={"substituteFrom": [FROM_CONFIG_MAP]}),
        "settings/settings.yaml": settings("ConfigMap", MODEL="gpt-${SIZE}", SIZE="large"),
    },
}


@pytest.mark.parametrize("case", SETTINGS_DEPLOYERS)
def test_variables_are_read_as_flux_deploys_them(repo: Repository, case: str) -> None:
    use_model(repo, "${MODEL}")
    repo.write(
        {
            "a.yaml": flux(postBuild={"substituteFrom": [FROM_CONFIG_MAP]}),
            "settings/settings.yaml": settings("ConfigMap", MODEL="gpt-${SIZE}"),
            **SETTINGS_DEPLOYERS[case],
        }
    )
    assert "gpt-large" in repo.render("--strict")
    repo.write({"settings/kustomization.yaml": {"resources": ["settings.yaml", "https://example.com/a"]}})
    assert ("VariableUnresolved", "settings/settings.yaml") in repo.findings("warning")


def test_parent_passes_patches_and_variables_to_its_children(repo: Repository) -> None:
    use_model(repo, "${MODEL}")
    inherited = patch("postBuild", {"substituteFrom": [FROM_CONFIG_MAP]}, "Kustomization")
    repo.write(
        {
            ".sourceignore": "/*\n!/cluster/\n!/apps/\n!/base/\n",
            "cluster/sync.yaml": flux("./cluster", "flux-system"),
            "cluster/settings.yaml": settings("ConfigMap", MODEL="large"),
            "cluster/apps.yaml": flux(
                "./apps", "apps", patches=[inherited], postBuild={"substitute": {"A": "base"}}
            ),
            "other-cluster/settings.yaml": settings("ConfigMap", MODEL="small"),
            "apps/agents.yaml": flux("./${A}"),
        }
    )
    assert "large" in repo.render()


@pytest.mark.parametrize("text", ["${MISSING}", "${TOKEN}", "${TOKEN:=default}", "${A-x}", "${A"])
def test_unknown_or_secret_variable_is_an_error(
    repo: Repository, text: str, snapshot: SnapshotAssertion
) -> None:
    use_model(repo, text)
    post_build = {"substitute": {"A": "b"}, "substituteFrom": [FROM_SECRET]}
    repo.write({"a.yaml": flux(postBuild=post_build), "secret.yaml": settings("Secret", TOKEN="hunter22")})
    (error,) = repo.run("render").errors
    assert (error["reason"], error["field"]) == ("VariableUnresolved", "spec.model")
    assert error["source"] == {"path": "base/agents.yaml", "line": 22, "column": 3}
    assert error["message"] == snapshot


def test_source_outside_the_repository_is_reported(repo: Repository) -> None:
    use_model(repo, "${MODEL:=small}")
    repo.write({"a.yaml": flux(postBuild={"substituteFrom": [FROM_CONFIG_MAP, FROM_SECRET]})})
    assert repo.findings() == [("VariableUnresolved", "base/agents.yaml")]
    repo.write({".kagent/external/settings.yaml": settings("ConfigMap", MODEL="large")})
    assert "large" in repo.render()
    assert repo.findings("warning") == [("VariableUnresolved", "base/agents.yaml")]


def test_unused_and_opted_out_objects_may_have_variables(repo: Repository) -> None:
    opt_out = "{name: prompts, labels: {kustomize.toolkit.fluxcd.io/substitute: disabled}}"
    text = AGENTS.replace("{name: prompts}", opt_out).replace("Help.", "'Print ${HOME}'")
    unused = yaml.safe_dump(settings("ConfigMap", script="${A}"))
    repo.write(
        {"base/agents.yaml": f"{text}---\n{unused}", "a.yaml": flux(postBuild={"substitute": {"A": "b"}})}
    )
    assert "Print ${HOME}" in repo.render("--strict")


def test_operators_agree_with_bash() -> None:
    text = "${A} ${A^^} ${A^} ${A,,} ${A:1} ${A:1:2} ${A/a/x} ${A//a/x} ${B:-${A}} ${C:=d} ${A:=d}"
    text += " ${#A} ${A%a*} ${A%%a*} ${A#*a} ${A##*a} ${A#x}"
    expected = subprocess.check_output(
        [find_program("bash"), "-c", f'A=baNana B= C=; echo -n "{text}"'], text=True
    )
    assert substitute(text + " $A $${A}", Variables({"A": "baNana"})) == expected + " $A ${A}"
    assert substitute("${A:+x} ${A: -2} ${B:=$$}", Variables({"A": "abc"})) == "abc abc $$"  # unlike bash


@pytest.mark.parametrize(
    ("model", "post_build", "expected"),
    [
        ("a${B:=b}", {}, "a${B:=b}"),
        ("a${B:=b}", {"substituteFrom": [{**FROM_CONFIG_MAP, "optional": True}]}, "a${B:=b}"),
        ("a${B:=b}-c", {"substituteStrategy": "Always"}, "ab-c"),
        ("${A}", {"substitute": {"A": ""}}, "VariableUnresolved"),
        ("${A}", {"substitute": {"A": "5"}}, "InvalidSpec"),
        ("a", {"substitute": {"a-b": "c"}}, "BuildFailed"),
    ],
)
def test_substitution_agrees_with_flux(
    repo: Repository, model: str, post_build: object, expected: str
) -> None:
    use_model(repo, model)
    repo.write({"a.yaml": flux(postBuild=post_build)})
    assert [reason for reason, _ in repo.findings()] == [expected] or expected in repo.render()


@pytest.mark.parametrize(
    ("files", "warned"),
    [
        ({"base/values.yaml": "a: b"}, "base/values.yaml"),
        ({"base/.github/ci.yaml": "a: b"}, None),
        ({"base/.github/ci.yaml": "a: b", ".sourceignore": "docs/"}, "base/.github/ci.yaml"),
        ({"base/values.yaml": "a: b", ".sourceignore": "values.yaml"}, None),
        ({"base/script.yaml": settings("ConfigMap", script="${MISSING}")}, "a.yaml"),
    ],
)
def test_file_that_breaks_a_kustomization_is_reported(
    repo: Repository, files: dict[str, Any], warned: str | None
) -> None:
    repo.write(
        {"a.yaml": flux(postBuild={"substitute": {"A": "b"}}), "base/kustomization.yaml": None, **files}
    )
    assert repo.findings("warning") == ([("BuildFailed", warned)] if warned else [])


def test_object_that_kustomize_drops_is_not_compiled(repo: Repository) -> None:
    mark = "config.kubernetes.io/local-config: 'true'"
    agents = AGENTS.replace("{name: prompts}", f"{{name: prompts, annotations: {{{mark}}}}}")
    repo.write({"a.yaml": flux(), "base/agents.yaml": agents})
    assert repo.findings() == [("ConfigMapNotFound", "base/agents.yaml")]


def test_deployed_variables_win_over_a_closer_copy(repo: Repository) -> None:
    use_model(repo, "${MODEL}")
    repo.write(
        {
            "kagent-render.yaml": config(entrypoints=[{"flux": "cluster/a.yaml"}]),
            "cluster/a.yaml": flux(postBuild={"substituteFrom": [FROM_CONFIG_MAP]}),
            "cluster/infra.yaml": flux("./infra", "infra"),
            "cluster/copy.yaml": settings("ConfigMap", MODEL="small"),
            "infra/settings.yaml": settings("ConfigMap", MODEL="large"),
        }
    )
    assert "large" in repo.render()


def test_output_with_two_dollar_signs_disables_substitution(repo: Repository) -> None:
    use_model(repo, "a$$b")
    assert "kustomize.toolkit.fluxcd.io/substitute: disabled" in repo.render()


@pytest.mark.parametrize(
    ("own", "other", "followed"),
    [
        ("https://github.com/shop/fleet", "https://github.com/vendor/fleet", False),
        ("https://github.com/shop/fleet", "ssh://git@ssh.github.com:443/Shop/Fleet.git/", True),
        ("https://dev.azure.com/a/shop/_git/fleet", "ssh://git@ssh.dev.azure.com/v3/a/shop/fleet", True),
    ],
)
def test_only_this_repository_is_followed(repo: Repository, own: str, other: str, followed: bool) -> None:
    for name, url in {"flux-system": own, "other": other}.items():
        repo.write({f"{name}.yaml": {**flux(name=name, url=url), "kind": "GitRepository"}})
    source = {"kind": "GitRepository", "name": "other"}
    repo.write({"a.yaml": flux(sourceRef=source, patches=[patch("model", "large")])})
    assert ("large" in repo.render()) is followed


def test_application_set_may_deploy_the_directories_of_its_files(repo: Repository) -> None:
    template = {"spec": {"source": {"path": "{{ .path.path }}"}}}
    spec = {"generators": [{"git": {"files": [{"path": "b*/config.json"}]}}], "template": template}
    repo.write({"set.yaml": build_manifest("argoproj.io/v1alpha1", "ApplicationSet", "all") | {"spec": spec}})
    assert repo.findings("warning") == [("BuildUnsupported", "set.yaml")]


def test_broken_part_is_not_skipped_if_it_deploys_agents(repo: Repository) -> None:
    repo.write(
        {
            "cluster/kustomization.yaml": {"resources": ["apps"], "namespace": "flux-system"},
            "cluster/apps/kustomization.yaml": {"resources": ["sync"]},
            "cluster/apps/sync/kustomization.yaml": {"resources": ["flux.yaml", "https://example.com/base"]},
            "cluster/apps/sync/flux.yaml": flux(),
        }
    )
    assert repo.findings() == [("BuildUnsupported", "cluster/apps/sync/kustomization.yaml")]
