"""The six properties of the review, on generated repositories with several environments."""

import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest
import yaml
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from tests.git_repositories import git
from tests.render.agentplugin.platform import PLATFORM_AGENT, plugin
from tests.review.access.objects import (
    ADMIN,
    Json,
    agent,
    binding,
    grant,
    manifest,
    model,
    remote,
    rule,
    server,
    to_yaml,
    uses,
    workload,
)
from tests.review.access.scenarios import OTHER, VIEW, files, ingress
from tests.review.inventory.repository import OLD_AGENTS, Repository, building_everything, config
from tests.sample_manifests import IMAGE
from tests.support import repeats

# Each list runs roughly from safe to risky, so that an edit can go either way.
_CHOICES: dict[str, list[list[Json]]] = {
    "agent": [
        [agent(uses("k8s_get_events"))],
        [agent(uses("k8s_get_resources k8s_apply_manifest", "k8s_apply_manifest"))],
        [agent(uses("k8s_get_resources k8s_apply_manifest"))],
    ],
    "roles": [[VIEW], grant("shop/pods", rule("create", "pods")), [binding("a", "missing")], [ADMIN]],
    "server": [server(args=["--read-only"]), server(), [remote(), *workload()], server(image=OTHER)],
    "model": [[model()], [model(tls={"disableVerify": True})], [model(apiKeySecret="other")]],
    "route": [[], *([yaml.safe_load(ingress(**notes)["route.yaml"])] for notes in ({"auth_url": "a"}, {}))],
}
Cluster = dict[str, int]
Fleet = dict[str, Cluster]

_clusters = st.fixed_dictionaries({key: st.integers(0, len(found) - 1) for key, found in _CHOICES.items()})
_fleets = st.fixed_dictionaries({"dev": _clusters, "prod": _clusters})
_edits = st.tuples(st.sampled_from(["dev", "prod"]), st.sampled_from(list(_CHOICES)), st.integers(1, 3))
_deployers = st.sampled_from(["flux", "argocd", "overlays"])
# Shrinking a failure takes longer than CI allows a test.
_settings = settings(
    max_examples=repeats(8, long=20),
    deadline=None,
    suppress_health_check=list(HealthCheck),
    phases=[Phase.generate],
)
Edit = tuple[str, str, int]


def apply(fleet: Fleet, edit: Edit) -> Fleet:
    name, key, steps = edit
    return fleet | {name: fleet[name] | {key: (fleet[name][key] - steps) % len(_CHOICES[key])}}


def write_fleet(fleet: Fleet, deployer: str, top: str = "apps", comment: str = "") -> Json:
    # Another team's account is an administrator, in a build that nothing refers to.
    result = files(team__ci=binding("ci", "cluster-admin", "shop/ci"))
    result["team/kustomization.yaml"] = f"{comment}resources: [ci.yaml]"
    for name, cluster in fleet.items():
        parts = {
            f"{top}-{key}.yaml": _CHOICES[key][index]
            for key, index in cluster.items()
            if _CHOICES[key][index]
        }
        result |= {f"{top}/{name}/{file}": comment + to_yaml(objects) for file, objects in parts.items()}
        result[f"{top}/{name}/kustomization.yaml"] = {"resources": list(parts)}
        spec: Json = {"path": f"{top}/{name}", "sourceRef": {"kind": "GitRepository", "name": "flux-system"}}
        if deployer == "flux":
            sync = manifest("Kustomization", "flux-system/apps", "kustomize.toolkit.fluxcd.io/v1", spec=spec)
            result[f"{top}-clusters/{name}/apps.yaml"] = sync
        elif deployer == "argocd":
            spec = {"source": {"path": spec["path"]}, "destination": {"name": name}}
            result[f"{top}-argocd/{name}.yaml"] = manifest(
                "Application", name, "argoproj.io/v1alpha1", spec=spec
            )
    return result


class History(NamedTuple):
    """A repository whose versions have the tags 0, 1 and so on."""

    repo: Repository

    def findings(self, base: int, head: int) -> list[Json]:
        return list(self.repo.run("diff", str(base), str(head)).json["risks"])

    def abilities(self, version: int) -> set[tuple[str, str, str]]:
        """Return the environment, ability and namespace of all that needs no approval."""
        git(self.repo.path, "checkout", "--quiet", str(version))
        found = set()
        for shown in self.repo.run("show").json["agents"]:
            names = [name for name in ("dev", "prod") if name in shown["environment"]]
            assert names
            for entry in shown["abilities"]:
                scopes = ["*", "shop", "ops"] if entry["namespaces"] == ["*"] else entry["namespaces"] or [""]
                if not entry["approval"]:
                    found |= {(name, entry["ability"], scope) for name in names for scope in scopes}
        return found


@contextmanager
def history(*versions: Json) -> Iterator[History]:
    with tempfile.TemporaryDirectory() as directory:
        repo, previous = Repository(Path(directory)), dict[str, None]()
        git(repo.path, "init", "--quiet")
        for index, version in enumerate(versions):
            repo.write(previous | version | {"version.txt": str(index)})
            repo.commit()
            git(repo.path, "tag", str(index))
            previous = dict.fromkeys(version)
        yield History(repo)


@pytest.mark.slow
@_settings
@given(_fleets, _deployers, _edits, _edits)
def test_passing_steps_add_up_to_a_pass(fleet: Fleet, deployer: str, first: Edit, second: Edit) -> None:
    fleets = fleet, apply(fleet, first), apply(apply(fleet, first), second)
    with history(*(write_fleet(version, deployer) for version in fleets)) as commits:
        assert commits.findings(0, 1) or commits.findings(1, 2) or not commits.findings(0, 2)


@pytest.mark.slow
@_settings
@given(_fleets, _deployers, _edits)
def test_show_gains_nothing_after_a_pass(fleet: Fleet, deployer: str, edit: Edit) -> None:
    with history(write_fleet(fleet, deployer), write_fleet(apply(fleet, edit), deployer)) as commits:
        assert commits.findings(0, 1) or commits.abilities(1) <= commits.abilities(0)


@pytest.mark.slow
@_settings
@given(_fleets, _deployers, _edits)
def test_nothing_else_excuses_a_failure(fleet: Fleet, deployer: str, edit: Edit) -> None:
    (name, key, _), edited = edit, apply(fleet, edit)
    alone = [write_fleet({name: version[name]}, deployer) for version in (fleet, edited)]
    # Staging and an unused file already have just what the edit adds.
    unused = {f"apps/{name}/unused.yaml": to_yaml(_CHOICES[key][edited[name][key]])}
    base, head = (
        write_fleet(version | {"staging": edited[name]}, deployer) | unused for version in (fleet, edited)
    )
    harmless = files(notes=manifest("ConfigMap", "ops/notes"))
    with history(*alone, base, head | harmless) as commits:
        if commits.findings(0, 1):
            assert any(name in finding["environment"] for finding in commits.findings(2, 3))


@pytest.mark.slow
@_settings
@given(
    _fleets,
    _deployers,
    st.sampled_from(["view", "edit", "missing"]),
    st.sampled_from(["new", "shop/new", "admin"]),
)
def test_new_binding_removes_no_ability(fleet: Fleet, deployer: str, role: str, name: str) -> None:
    base = write_fleet(fleet, deployer)
    with history(base, base | files(more=binding(name, role))) as commits:
        assert commits.abilities(0) <= commits.abilities(1)


@pytest.mark.long
@pytest.mark.slow
@_settings
@given(_fleets, _deployers)
def test_comments_layout_and_extra_builds_change_nothing(fleet: Fleet, deployer: str) -> None:
    with history(
        write_fleet(fleet, deployer), write_fleet(fleet, deployer, "moved", "# kagent\n")
    ) as commits:
        assert commits.findings(0, 1) == commits.findings(1, 0) == []
        expected = commits.abilities(0)
        assert commits.abilities(1) == expected
        with building_everything():
            assert commits.abilities(0) == expected


_RENDERED_EDITS = [
    ("agents.yaml", "Help.", "Assist."),
    ("agents.yaml", "gpt-5-mini", "gpt-5"),
    ("agents.yaml", "{name: clerk}", "{name: clerk, labels: {helm.sh/chart: shop-2}}"),
    ("plugin.yaml", "@sha256:0", "@sha256:1"),
    ("plugin.yaml", "# first", "# second"),
    ("kagent-render.yaml", "'1.35'", "'1.36'"),
]


@pytest.mark.slow
@_settings
@given(st.lists(st.sampled_from(_RENDERED_EDITS), min_size=1, max_size=2), st.booleans())
def test_agent_with_other_files_is_never_unchanged(
    edits: list[tuple[str, str, str]], has_platform_agent: bool
) -> None:
    pager = yaml.safe_load(plugin("pager", image=IMAGE))
    pager["spec"]["config"] = "# first"
    sources = {
        "kagent-render.yaml": yaml.safe_dump(
            config(target="kagent/v0", pluginTarget="operator", kubeVersion="1.35")
        ),
        "agents.yaml": OLD_AGENTS,
        "plugin.yaml": yaml.safe_dump(pager),
        "platform.yaml": PLATFORM_AGENT if has_platform_agent else "",
    }
    with history(sources) as (repo,):
        repo.render()
        repo.commit()
        for name, old, new in edits:
            sources[name] = sources[name].replace(old, new)
        repo.write(sources)
        changed = repo.run("render").json["changed"]
        rewritten = {Path(path).parent.name for path in changed if path.endswith(".lock.yaml")}
        assert rewritten
        assert rewritten <= {found["name"] for found in repo.run("diff").json["agents"]}


_SAFE = dict.fromkeys(_CHOICES, 0) | {"agent": 1}
_ADMIN = _SAFE | {"roles": 3}


@pytest.mark.parametrize("deployer", ["flux", "argocd", "overlays"])
@pytest.mark.parametrize(
    ("head", "risky"),
    [
        pytest.param({"dev": _ADMIN, "prod": _ADMIN}, "prod", id="promotion"),
        pytest.param({"dev": _SAFE, "prod": _ADMIN}, "prod", id="swap"),
        pytest.param({"prod": _ADMIN}, "", id="promotion while dev is deleted"),
        pytest.param({"dev": _ADMIN, "prod": _SAFE, "edge": _ADMIN}, "edge", id="new cluster"),
        pytest.param({"dev": _ADMIN}, None, id="deleted cluster"),
    ],
)
def test_each_cluster_is_compared_with_itself(deployer: str, head: Fleet, risky: str | None) -> None:
    with history(
        write_fleet({"dev": _ADMIN, "prod": _SAFE}, deployer), write_fleet(head, deployer)
    ) as commits:
        names = {finding["environment"] for finding in commits.findings(0, 1) if finding["rule"] == "ability"}
    assert [str(risky) in name for name in names] == ([] if risky is None else [True])


@pytest.mark.parametrize("deployer", ["flux", "overlays"])
def test_renamed_environments_pass(deployer: str) -> None:
    fleets = {"dev": _ADMIN, "prod": _SAFE}, {"prototype": _ADMIN, "devout": _SAFE}
    with history(*(write_fleet(fleet, deployer) for fleet in fleets)) as commits:
        assert commits.findings(0, 1) == []
