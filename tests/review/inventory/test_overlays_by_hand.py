"""One environment never excuses another, even if Flux is in charge and does not deploy it."""

import pytest

from tests.review.access.objects import ADMIN, Json, agent, binding, model, server, to_yaml, uses
from tests.review.inventory.repository import Repository, application, flux, patch

pytestmark = pytest.mark.oracle

_MEDIC = agent(uses("k8s_get_resources k8s_delete_resource", approved="k8s_delete_resource"))
_TOOL = "declarative/tools/0/mcpServer"
_EDITOR = binding("shop/edit", "edit")
_GAINS: dict[str, Json] = {
    "role": {"objects": [ADMIN]},
    "approval": {"patches": [patch(f"{_TOOL}/requireApproval", [], "Agent")]},
    "tool": {"patches": [patch(f"{_TOOL}/toolNames/-", "k8s_execute_command", "Agent")]},
    "host": {"patches": [patch("openAI", {"baseUrl": "https://other.example"})]},
}


def build(directory: str, objects: list[Json], *bases: str, **fields: object) -> Json:
    kustomization = {"resources": [*bases, "all.yaml"], **fields}
    return {f"{directory}/kustomization.yaml": kustomization, f"{directory}/all.yaml": to_yaml(objects)}


def overlay(name: str, objects: list[Json] | None = None, **fields: object) -> Json:
    return build(name, [_EDITOR, *(objects or [])], "../base", **fields)


def deploy(*directories: str) -> Json:
    return {f"cluster/{name}.yaml": flux(name, name) for name in directories}


def platform() -> Json:
    docs = agent(name="docs", modelConfig="default-model-config")
    return build("platform", [docs]) | deploy("platform") | build("base", [_MEDIC, model(), *server()])


@pytest.mark.parametrize("deployed", [(), ("dev",), ("prod",)], ids=str)
@pytest.mark.parametrize("gain", _GAINS)
def test_gain_that_dev_has_stops_in_prod(bare: Repository, gain: str, deployed: tuple[str, ...]) -> None:
    bare.write(platform() | deploy(*deployed) | overlay("dev", **_GAINS[gain]) | overlay("prod"))
    bare.commit()
    bare.write(overlay("prod", **_GAINS[gain]))
    review = bare.run("diff").json
    assert (review["risky"], review["unreviewed"]) == (True, [])
    (environment,) = {name for entry in review["agents"] for name in entry["environments"]}
    assert "prod" in environment


def test_moving_an_overlay_passes_and_adding_one_stops(bare: Repository) -> None:
    bare.write(platform() | overlay("dev", [ADMIN]) | overlay("prod"))
    bare.commit()
    (bare.path / "prod").rename(bare.path / "production")
    assert not bare.run("diff").json["risky"]
    bare.write(overlay("qa", [ADMIN]))
    assert bare.run("diff").json["risky"]


@pytest.mark.parametrize("deployer", ["flux", "argocd"])
def test_removing_a_deployer_passes_and_excuses_nothing(bare: Repository, deployer: str) -> None:
    def write(name: str, gain: str = "") -> None:
        bare.write(overlay(name, namespace=name if deployer == "argocd" else None, **_GAINS.get(gain, {})))

    deployers = deploy("dev", "prod")
    if deployer == "argocd":
        for name in ("dev", "prod"):
            app = deployers[f"cluster/{name}.yaml"] = application(name)
            app["metadata"] = app["spec"]["destination"] = {"name": name}
    bare.write(build("base", [_MEDIC, model(), *server()]) | deployers)
    write("dev", "host")
    write("prod")
    bare.commit()
    bare.write({"cluster/dev.yaml": None})
    assert bare.run("diff").json["risks"] == []
    write("dev", "approval")
    assert bare.run("diff").json["risky"]
    write("dev", "host")
    if deployer == "argocd":  # Only these overlays were in different clusters.
        write("prod", "host")
        assert bare.run("diff").json["risky"]
        write("prod")
    bare.commit()
    bare.write(deployers)
    assert bare.run("diff").json["risky"]


@pytest.mark.parametrize("name", ["dev", "prod"])
def test_either_of_two_equal_overlays_may_lose_its_deployer(bare: Repository, name: str) -> None:
    bare.write(platform() | overlay("dev") | overlay("prod") | deploy("dev", "prod"))
    bare.commit()
    bare.write({f"cluster/{name}.yaml": None})
    assert bare.run("diff").json["risks"] == []


@pytest.mark.parametrize("holder", ["another agent", "another overlay", "an overlay on top"])
def test_agent_that_loses_its_deployer_keeps_only_its_own_access(bare: Repository, holder: str) -> None:
    others = {
        "another agent": overlay("prod", [agent(uses("k8s_delete_resource"), name="other")]),
        "another overlay": overlay("dev", **_GAINS["approval"]) | deploy("dev"),
        "an overlay on top": build("dev", [], "../prod", **_GAINS["approval"]) | deploy("dev"),
    }
    bare.write(platform() | overlay("prod") | deploy("prod") | others[holder])
    bare.commit()
    bare.write(overlay("prod", **_GAINS["approval"]) | {"cluster/prod.yaml": None})
    if holder == "an overlay on top":
        bare.write(overlay("dev", **_GAINS["approval"]))
    assert "ability" in [risk["rule"] for risk in bare.run("diff").json["risks"]]


def test_agent_that_leaves_one_environment_is_named(bare: Repository) -> None:
    extra = [agent(name="extra")]
    bare.write(platform() | overlay("dev", extra) | overlay("prod", extra))
    bare.commit()
    bare.write(overlay("prod"))
    (entry,) = bare.run("diff").json["agents"]
    assert (entry["name"], entry["change"], entry["environments"]) == ("extra", "removed", ["prod"])


@pytest.mark.parametrize("holder", ["dev", "tools"])
def test_overlay_may_use_the_server_of_its_siblings_cluster(bare: Repository, holder: str) -> None:
    def write(*roles: Json) -> None:
        objects = [*server(), binding("view", "view"), *roles]
        bare.write(build("dev", [], "../base") | deploy("dev", holder))
        bare.write(build("dev", objects, "../base") if holder == "dev" else build(holder, objects))

    bare.write(build("base", [agent(name="docs"), model()]) | build("prod", [_MEDIC], "../base"))
    write()
    bare.commit()
    bare.write(build("base", [agent(name="docs", systemMessage="Explain."), model()]))
    assert not bare.run("diff").json["risky"]
    write(ADMIN)
    assert [(found["rule"], found["agents"]) for found in bare.run("diff").json["risks"]] == [
        ("ability", ["ops/medic"])
    ]


def test_overlay_may_give_a_role_to_the_server_of_its_siblings_cluster(bare: Repository) -> None:
    bare.write(
        build("base", [agent(name="docs"), model()])
        | build("dev", [], "../base")
        | build("prod", [], "../base")
    )
    bare.write(build("tools", [_MEDIC, *server(), binding("view", "view")]) | deploy("dev", "tools"))
    bare.commit()
    bare.write(build("prod", [ADMIN], "../base"))
    assert "ability" in [finding["rule"] for finding in bare.run("diff").json["risks"]]


def test_deployed_base_excuses_no_new_overlay(bare: Repository) -> None:
    bare.write(platform() | build("base", [_MEDIC, model(), *server(), ADMIN]) | deploy("base"))
    bare.commit()
    bare.write(overlay("prod"))
    assert bare.run("diff").json["risky"]
