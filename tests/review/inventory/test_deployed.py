"""Which sources count as deployed, and what those without a deployer may not change."""

import pytest

from tests.review.access.objects import Json, agent, manifest, model, remote, to_yaml, uses
from tests.review.inventory.charts import application, resource
from tests.review.inventory.repository import Repository, flux

ADDRESS = "http://kagent-controller.kagent.svc:8083/api/a2a/ops/medic"
WIKI = {"wiki/page.yaml": manifest("ConfigMap", "wiki/page")}


def directory(path: str, *objects: Json, bases: tuple[str, ...] = ()) -> Json:
    return {
        f"{path}/all.yaml": to_yaml(list(objects)),
        f"{path}/kustomization.yaml": {"resources": [*bases, "all.yaml"]},
    }


def list_deployed(repo: Repository) -> set[str]:
    return {found["name"] for found in repo.run("show").json["agents"] if found["deployed"]}


def test_turning_kagent_off_does_not_deploy_an_archive(bare: Repository) -> None:
    bare.write(WIKI | {"cluster/apps.yaml": flux("apps", "apps")})
    bare.write(directory("apps/agents", model(), agent()) | directory("archive", model(), agent(name="old")))
    bare.write(directory("apps", manifest("Namespace", "ops"), bases=("agents",)))
    assert list_deployed(bare) == {"medic"}
    bare.commit()
    bare.write(directory("apps", manifest("Namespace", "ops")))
    assert (list_deployed(bare), bare.run("diff").json["risks"]) == (set(), [])


def test_deployer_of_other_software_is_not_in_charge(bare: Repository) -> None:
    bare.write(WIKI | {"cluster/wiki.yaml": flux("wiki", "wiki")} | directory("agents", model(), agent()))
    assert list_deployed(bare) == {"medic"}


@pytest.mark.parametrize(("holder", "deployed"), [("base", {"medic"}), ("trial", {"medic", "tester"})])
def test_overlay_is_a_bootstrap_only_for_a_deployer_of_its_own(
    bare: Repository, holder: str, deployed: set[str]
) -> None:
    objects = {"base": [model(), agent()], "trial": [agent(name="tester")]}
    objects[holder].append(flux("wiki", "wiki"))
    bare.write(WIKI | {"cluster/teams.yaml": flux("live", "teams")} | directory("base", *objects["base"]))
    bare.write(directory("live", manifest("Namespace", "ops"), bases=("../base",)))
    bare.write(directory("trial", *objects["trial"], bases=("../base",)))
    assert list_deployed(bare) == deployed


@pytest.mark.parametrize("stale", ["clerk", "cashier"], ids=["old name", "new name"])
def test_rename_beside_a_stale_copy_passes(bare: Repository, stale: str) -> None:
    def live(name: str, tools: str = "refund") -> Json:
        return {"live/all.yaml": to_yaml([model(), remote(), agent(uses(tools), name=name)])}

    bare.write({"cluster/live.yaml": flux("live", "live")} | live("clerk"))
    bare.write(directory("attic", agent(name=stale, systemMessage="Rest.")))
    bare.commit()
    bare.write(live("cashier"))
    assert bare.run("diff").json["risks"] == []
    bare.write(live("cashier", "refund pay"))
    assert bare.run("diff").json["risks"]


def release(**spec: object) -> Json:
    chart = {"spec": {"chart": "bot", "sourceRef": {"kind": "HelmRepository", "name": "charts"}}}
    return resource("helm.toolkit.fluxcd.io/v2", "HelmRelease", "bot", "front", chart=chart, **spec)


@pytest.mark.parametrize(
    ("caller", "is_entrance"),
    [
        (release(values={"volumes": [{"configMap": {"name": "bot-settings"}}]}), True),
        (release(values={"existingConfig": "bot-settings"}), True),
        (release(valuesFrom=[{"kind": "ConfigMap", "name": "bot-settings"}], targetNamespace="back"), True),
        (release(values={"existingConfig": "bot-settings"}, targetNamespace="back"), False),
        (release(values={"existingConfig": "other"}), False),
        (
            application(
                {"repoURL": "r.example", "chart": "bot", "helm": {"values": "existingConfig: bot-settings"}},
                name="bot",
                namespace="front",
            ),
            True,
        ),
    ],
)
def test_release_calls_an_agent_whose_address_it_mounts(
    bare: Repository, caller: Json, is_entrance: bool
) -> None:
    settings = manifest("ConfigMap", "front/bot-settings", data={"bot.yaml": f"url: {ADDRESS}"})
    bare.write({"all.yaml": to_yaml([model(), agent(), caller, settings])})
    (installation,) = bare.run("show").json["installations"]
    assert [entrance["way"] for entrance in installation["entrances"]] == [
        f"calls from {caller['kind']} bot"
    ] * is_entrance
