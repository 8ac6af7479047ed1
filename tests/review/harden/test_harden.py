"""Run `harden`, and check its result with `show` and `diff`."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kagent_review.harden.recipes import RECIPES
from tests.git_repositories import git
from tests.review.access.objects import (
    ADMIN,
    KUBERNETES_IMAGE,
    Json,
    agent,
    binding,
    calls,
    grant,
    rule,
    server,
    to_yaml,
    uses,
    workload,
)
from tests.review.access.scenarios import BASE, annotate, controller, files, sandbox, tools
from tests.review.harden.charts import TOOLS, argocd, chart, flux
from tests.review.harden.running import can, harden, read
from tests.review.inventory.repository import Repository, config, overlay, patch
from tests.running import run
from tests.support import find_program, repeats

OPEN = BASE | tools(TOOLS) | files(roles=ADMIN)
CONTROLLER = controller(**{"controller.yaml": "TEXT"})["kagent.yaml"].replace("TEXT", "|\n    server: {}")
V1 = sandbox(tools=["k8s_get_events", "k8s_scale"]) | files(roles=ADMIN) | {"kagent.yaml": CONTROLLER}


def test_list_ranks_fixes_and_writes_nothing(repo: Repository) -> None:
    repo.write(OPEN)
    before, fixes = read(repo), repo.run("harden").json["fixes"]
    assert [(fix["name"], list(fix["removes"]), list(fix["breaks"])) for fix in fixes] == [
        (
            "read-only",
            ["change-cluster", "read-secrets"],
            ["cilium_list_services", "helm_list_releases", "k8s_delete_resource"],
        ),
        ("approvals", ["change-cluster"], []),
    ]
    assert (fixes[0]["prune"], read(repo)) == (["clusterrolebinding/admin"], before)


def test_abilities_that_needed_approval_are_listed(repo: Repository) -> None:
    harden(repo, OPEN, "approvals")
    assert repo.run("harden").json["fixes"][0]["removes"]["change-cluster"] == ["ops/medic"]
    fix = repo.run("harden", "--edit-in", "shop").json["fixes"][0]
    assert (fix["removes"], fix["narrows"]["change-cluster"]) == ({}, ["ops/medic"])


def test_list_fits_the_terminal(repo: Repository) -> None:
    repo.write(OPEN)
    narrow, wide = (run("harden", cwd=repo.path, env={"COLUMNS": width}).out for width in ("50", "200"))
    assert max(map(len, narrow.splitlines())) <= 50
    assert narrow.split() == wide.split()


def test_dry_run_prints_a_patch_that_git_applies(repo: Repository) -> None:
    repo.write(OPEN)
    repo.write({"fix.patch": run("harden", "read-only", "--dry-run", cwd=repo.path).out})
    assert can(repo)
    git(repo.path, "apply", "fix.patch")
    assert not can(repo)


def test_patch_hides_credentials(repo: Repository) -> None:
    key = "sk-proj-" + "a1B2" * 12
    repo.write(OPEN | files(roles=annotate(ADMIN, {"OPENAI_API_KEY": key})))
    text = repo.run("harden", "read-only", "--dry-run").out
    assert ("OPENAI_API_KEY" in text, key in text) == (True, False)


def test_line_endings_and_comments_are_kept(repo: Repository) -> None:
    text = "\ufeff# Why\n" + to_yaml([ADMIN]).replace("cluster-admin", "cluster-admin   # for now")
    assert harden(repo, OPEN | {"roles.yaml": text.replace("\n", "\r\n")}, "read-only") == ["roles.yaml"]
    expected = text.replace("cluster-admin", "view").replace("admin", "admin-view").replace("\n", "\r\n")
    assert read(repo)["roles.yaml"] == expected.encode()


def test_edit_in_keeps_one_namespace(repo: Repository) -> None:
    repo.write(OPEN)
    fix = repo.run("harden", "--edit-in", "shop").json["fixes"][0]
    assert list(fix["breaks"]) == ["cilium_list_services"]
    assert list(fix["limits"]) == ["helm_list_releases", "k8s_delete_resource"]
    harden(repo, OPEN, "read-only --edit-in shop")
    assert can(repo) == {"read-secrets shop", "change-cluster shop"}


def test_agent_limits_approvals(repo: Repository) -> None:
    assert harden(repo, OPEN | files(other=agent(uses(TOOLS), name="other")), "approvals --agent other") == [
        "other.yaml"
    ]


def test_approvals_need_the_shell_removed_on_v1(repo: Repository) -> None:
    repo.write(V1)
    (fix,) = repo.run("harden", "approvals", "--dry-run").json["fixes"]
    assert (fix["removes"], "Ineffective for ops/medic" in fix["notes"][-1]) == ({}, True)
    assert harden(repo, V1, "approvals no-shell") == ["agent.yaml", "kagent.yaml"]
    assert not can(repo)
    servers = repo.run("show").json["agents"][0]["agents"][0]["servers"]
    guarded = {tool["name"]: tool["requireApproval"] for found in servers for tool in found["tools"]}
    assert guarded == {"k8s_get_events": False, "k8s_scale": True}


def test_project_passes_after_render(repo: Repository) -> None:
    repo.write(OPEN | {"kagent-render.yaml": config(target="kagent/v1", namespace="ops")})
    repo.render()
    repo.commit()
    assert "kagent-render render" in run("harden", "approvals", "--offline", cwd=repo.path).out
    repo.render()
    assert (can(repo), repo.run("diff", "--fail-on", "widening").status) == ({"read-secrets *"}, 0)


def test_show_names_only_fixes_that_work(repo: Repository) -> None:
    repo.write(OPEN | tools("k8s_get_resources"))
    text = run("show", "medic", "--offline", cwd=repo.path).out
    assert [name for name in RECIPES if f"harden {name}" in text] == ["read-only"]
    repo.write(REFUSALS["other subjects"][0])
    assert "harden read-only" not in run("show", "medic", "--offline", cwd=repo.path).out


WRAPPER = {"apiVersion": "v2", "name": "own", "version": "1.0.0"} | {
    "dependencies": [{"name": "kagent", "alias": "ai", "version": "0.10.0", "repository": "file://../kagent"}]
}
INFLATED = {"helmGlobals": {"chartHome": "."}, "helmCharts": [{"name": "kagent", "releaseName": "a"}]}
DEPLOYERS = {
    "HelmRelease": (flux(), "release.yaml"),
    "Application": (argocd(), "release.yaml"),
    "text": (
        {"release.yaml": argocd(values="X")["release.yaml"].replace("X", "|\n        a: 1")},
        "release.yaml",
    ),
    "values file": (argocd(valueFiles=["/prod.yaml"]) | {"prod.yaml": "a: 1\n"}, "prod.yaml"),
    "wrapper": (argocd("own") | {"own/Chart.yaml": WRAPPER, "own/values.yaml": ""}, "own/values.yaml"),
    "kustomization": ({"kustomization.yaml": INFLATED}, "kustomization.yaml"),
}


@pytest.mark.process
@pytest.mark.parametrize("name", DEPLOYERS)
def test_values_go_to_the_users_file(repo: Repository, name: str) -> None:
    find_program("helm")
    contents, path = DEPLOYERS[name]
    assert harden(repo, chart() | contents, "read-only --edit-in shop") == [path]
    assert can(repo) == {"read-secrets shop", "change-cluster shop"}
    assert all(key in read(repo)[path] for key in (b"readOnly: true", b"extraObjects"))


@pytest.mark.process
def test_flux_patches_what_the_values_cannot_change(repo: Repository) -> None:
    find_program("helm")
    old = {
        path: text.replace(".readOnly", ".other") if "roles" in path else text
        for path, text in chart(2).items()
    }
    assert harden(repo, old | flux(), "approvals") == ["release.yaml"]
    assert can(repo) == {"read-secrets *"}
    assert harden(repo, {}, "read-only") == ["release.yaml"]
    assert (can(repo), b"readOnly" in read(repo)["release.yaml"]) == (set(), False)


@pytest.mark.process
def test_chart_without_extra_objects(repo: Repository) -> None:
    find_program("helm")
    release = flux(values={"kagent-tools": {"rbac": {"allowSecrets": True}}})
    harden(repo, chart() | release | {"kagent/templates/extra.yaml": ""}, "read-only --edit-in shop")
    assert can(repo) == {"read-secrets shop", "change-cluster shop"}
    assert b"allowSecrets: false" in read(repo)["release.yaml"]
    assert b"extraObjects" not in read(repo)["release.yaml"]


@pytest.mark.process
def test_v1_chart(repo: Repository) -> None:
    find_program("helm")
    texts = V1 | {"kagent.yaml": CONTROLLER.replace("server: {}", "{{ toJson .Values.config }}")}
    templates = {
        f"kagent/templates/{name}": f"{{{{ if true }}}}\n{text}{{{{ end }}}}" for name, text in texts.items()
    }
    contents = templates | flux() | {"kagent/Chart.yaml": chart()["kagent/Chart.yaml"]}
    assert harden(repo, contents, "no-shell approvals") == ["release.yaml"]
    assert not can(repo)


@pytest.mark.process
def test_overlays_share_the_edit_of_their_base(repo: Repository) -> None:
    find_program("kustomize")
    contents = {f"base/{name}": text for name, text in OPEN.items()}
    other_tools = patch("declarative/tools/0/mcpServer/toolNames", ["istio_install_istio"], "Agent")
    contents["base/kustomization.yaml"] = {"resources": list(OPEN)}
    contents |= {
        "dev/kustomization.yaml": overlay(),
        "prod/kustomization.yaml": overlay(patches=[other_tools]),
    }
    repo.write(contents)
    # What suits one overlay's tools would break those of the other.
    assert [fix["name"] for fix in repo.run("harden").json["fixes"]] == ["read-only"]
    assert harden(repo, contents, "read-only") == ["base/roles.yaml"]


@pytest.mark.process
def test_skipped_agent_is_reported(repo: Repository) -> None:
    find_program("helm")
    repo.write(chart() | argocd() | {"kagent/templates/plain.yaml": tools(TOOLS)["agent.yaml"]})
    assert repo.run("harden", "approvals", "--strict").status == 1
    result = repo.run("harden", "approvals")
    assert result.json["fixes"][0]["removes"] == {"change-cluster": ["ops/medic"]}
    assert [found["reason"] for found in result.json["diagnostics"]] == ["FixRefused"]


TERRAFORM = 'resource "helm_release" "a" {\n chart = "kagent"\n repository = "oci://ghcr.io/kagent-dev/kagent/helm"\n}'
SHARED = ADMIN | {"subjects": [*ADMIN["subjects"], {"kind": "User", "name": "ada"}]}
NOTHING: Json = dict.fromkeys(OPEN, "")
REFUSALS = {
    "other subjects": (files(roles=SHARED), "read-only approvals"),
    "uses it too": (files(backup=workload("ops/backup", image="example.com/backup")), "read-only"),
    "allow more": (files(roles=grant("narrow", rule("delete", "pods"))), "read-only"),
    "give it more access": (files(roles=binding("a", "view")), "read-only --edit-in shop"),
    "were not found": (files(roles=binding("a", "missing")), "read-only"),
    "already exists": (files(other=binding("admin-view", "view", "shop/web")), "read-only"),
    "kube-system, it could take over": ({}, "read-only --edit-in kube-system"),
    "argocd, it could take over": ({}, "read-only --edit-in argocd"),
    "ci, it could take over": (
        files(ci=binding("ci", "cluster-admin", "ci/runner")),
        "read-only --edit-in ci",
    ),
    "outside this directory": ({"docs/a.md": ""}, "read-only --path docs"),
    "rbac.readOnly: true": (NOTHING | {"main.tf": TERRAFORM}, "read-only"),
    "disableBash: true": (V1 | {"kagent.yaml": ""}, "no-shell"),
    "only listed tools": (tools(""), "approvals"),
    "0.7.20": (controller("ghcr.io/kagent-dev/kagent/controller:0.7.19"), "approvals"),
    "--agent medic": (files(lead=agent(calls("medic"), name="lead")), "approvals --agent lead"),
    "anchor": ({"roles.yaml": to_yaml([ADMIN]).replace("roleRef:", "roleRef: &role")}, "read-only"),
}
OVERRIDE = argocd(parameters=[{"name": "kagent-tools.rbac.readOnly", "value": "false"}])
LEAK = '{{ if index .Values "kagent-tools" "rbac" "readOnly" }}\n%s{{ end }}'
CHART_REFUSALS = {
    "overridden": (OVERRIDE, "read-only"),
    "only Flux": ({}, "approvals"),
    "access of ServiceAccount shop/web": (
        {"kagent/templates/a.yaml": LEAK % to_yaml([binding("web", "view", "shop/web")])},
        "read-only",
    ),
    "after the edit": ({"kagent/templates/a.yaml": LEAK % '{{ fail "no" }}'}, "read-only"),
}


@pytest.mark.parametrize(
    "why", [*REFUSALS, *(pytest.param(why, marks=pytest.mark.process) for why in CHART_REFUSALS)]
)
def test_refusal_writes_nothing(repo: Repository, why: str) -> None:
    contents, arguments = (REFUSALS | CHART_REFUSALS)[why]
    repo.write((chart() | argocd() if why in CHART_REFUSALS and find_program("helm") else OPEN) | contents)
    before, result = read(repo), repo.run("harden", *arguments.split())
    (error,) = result.errors
    assert (result.status, error["reason"], read(repo)) == (1, "FixRefused", before)
    assert why in error["message"] + error["hint"]


@pytest.mark.parametrize(
    "arguments", ["readonly", "approvals --edit-in shop", "--agent nobody", "--edit-in *"]
)
def test_usage_errors(repo: Repository, arguments: str) -> None:
    repo.write(OPEN)
    assert repo.run("harden", *arguments.split()).status == 2


ROLES = [
    [ADMIN],
    [binding("a", "edit")],
    [binding("shop/b", "admin")],
    grant("c", rule("get", "secrets")),
    [SHARED | {"metadata": {"name": "d"}}],
]
NAMES = [*TOOLS.split(), "shell", "helm_upgrade", "prometheus_query_tool", "pods_exec", "resources_get"]
SERVERS: list[Json] = [
    {},
    {"args": ["--tools", "k8s,helm,utils"]},
    {"args": ["--read-only"]},
    {"image": KUBERNETES_IMAGE},
]


@pytest.mark.long
@pytest.mark.slow
@settings(max_examples=repeats(5, long=12), deadline=None)
@given(
    roles=st.lists(st.sampled_from(ROLES), min_size=1, max_size=2, unique_by=repr),
    names=st.lists(st.sampled_from(NAMES), min_size=1, unique=True),
    container=st.sampled_from(SERVERS),
    is_v1=st.booleans(),
    option=st.sampled_from(["", "--edit-in shop"]),
)
def test_every_listed_fix_passes_the_gate(
    tmp_path_factory: pytest.TempPathFactory,
    *,
    roles: list[list[Json]],
    names: list[str],
    container: Json,
    is_v1: bool,
    option: str,
) -> None:
    repo = Repository(tmp_path_factory.mktemp("repository"))
    git(repo.path, "init", "--quiet")
    contents = (
        V1 | sandbox(tools=names)
        if is_v1
        else BASE | tools(" ".join(names)) | files(server=server(**container))
    )
    contents |= files(roles=[found for group in roles for found in group])
    repo.write(contents)
    for fix in repo.run("harden", *option.split()).json["fixes"]:
        name = fix["name"]
        assert harden(repo, contents | {"fix.txt": name}, f"{name} {option if name == 'read-only' else ''}")
        assert fix["removes"].keys().isdisjoint(ability.split()[0] for ability in can(repo))


@pytest.mark.process
def test_encrypted_values_are_not_edited(repo: Repository) -> None:
    find_program("helm")
    values = {"prod.yaml": "a: 1\n", "keys.yaml": "key: ENC[AES256_GCM,data:AAAA]\n"}
    assert harden(repo, chart() | argocd(valueFiles=["/prod.yaml", "/keys.yaml"]) | values, "read-only") == [
        "prod.yaml"
    ]


@pytest.mark.process
def test_fixes_that_work_alone_work_together(repo: Repository) -> None:
    find_program("helm")
    sender = to_yaml([agent(uses("k8s_create_resource_from_url"), name="x{{ .Release.Name }}")])
    repo.write(chart(10) | argocd() | {"kagent/templates/sender.yaml": sender})
    repo.write({"kagent/templates/plain.yaml": tools(TOOLS)["agent.yaml"]})
    result = run("harden", "read-only", "approvals", cwd=repo.path, env={"COLUMNS": "80"})
    assert (result.status, can(repo)) == (0, {"send-data"})
    assert len(result.out.splitlines()) <= 20


@pytest.mark.process
def test_fix_can_start_in_one_overlay(repo: Repository) -> None:
    find_program("kustomize")
    repo.write(
        {
            f"base/{name}": text
            for name, text in (OPEN | {"kustomization.yaml": {"resources": [*OPEN]}}).items()
        }
    )
    repo.write({"dev/kustomization.yaml": overlay(), "prod/kustomization.yaml": overlay()})
    assert repo.run("harden", "read-only", "--path=dev").status == 0
    assert {found["environment"] for found in repo.run("show").json["agents"] if found["abilities"]} == {
        "prod"
    }


@pytest.mark.process
def test_release_of_a_base_is_patched_in_one_overlay(repo: Repository) -> None:
    find_program("kustomize")
    find_program("helm")
    repo.write(chart() | {"base/release.yaml": flux()["release.yaml"]})
    repo.write({"base/kustomization.yaml": {"resources": ["release.yaml"]}})
    repo.write({"dev/kustomization.yaml": overlay(), "prod/kustomization.yaml": overlay()})
    assert repo.run("harden", "read-only", "--path=dev").status == 0
    agents = repo.run("show").json["agents"]
    assert [found["environment"] for found in agents if found["abilities"]] == ["prod"]


@pytest.mark.process
def test_binding_that_an_overlay_cannot_add_is_explained(repo: Repository) -> None:
    find_program("kustomize")
    find_program("helm")
    repo.write(chart() | {"kagent/templates/extra.yaml": "", "base/release.yaml": flux()["release.yaml"]})
    repo.write({"base/kustomization.yaml": {"resources": ["release.yaml"]}})
    repo.write({"dev/kustomization.yaml": {"resources": ["../base"]}})
    (error,) = repo.run("harden", "read-only", "--edit-in=shop", "--path=dev").errors
    assert "`base/release.yaml`, which is outside" in error["message"]
    assert harden(repo, {}, "read-only --edit-in shop") == ["base/release.yaml"]
