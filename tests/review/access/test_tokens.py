"""Whoever holds or sends the token of a ServiceAccount has that account's roles."""

import pytest
import yaml

from tests.render.agentplugin.platform import plugin
from tests.review.access.objects import Json, agent, binding, manifest, server, uses
from tests.review.access.scenarios import annotate, files
from tests.review.access.verdicts import review
from tests.review.inventory.repository import Repository

ENV = [{"name": "LOGIN", "valueFrom": {"secretKeyRef": {"name": "login", "key": "token"}}}]
HEADER = {"name": "X-Login", "valueFrom": {"type": "Secret", "name": "login", "key": "token"}}
V1 = "api.kagent.dev/v1alpha3"
DESTINATION = {
    "origin": "https://kubernetes.default.svc.cluster.local",
    "authentication": {"header": "Authorization", "secretKeyRef": {"name": "login", "key": "token"}},
}
V1_AGENT = {
    "harnessRef": {"name": "kagent-default"},
    "egressPolicyRefs": [{"name": "cluster"}],
    "template": {"inline": {"modelConfig": {"name": "default-model-config"}, "systemPrompt": "Look."}},
}
PLUGIN = yaml.safe_load(plugin("pager"))
HOLDERS = {
    "header": files(agent=agent(uses("k8s_get_resources", headersFrom=[HEADER]))),
    "variable": files(agent=agent(deployment={"env": ENV})),
    "volume": files(agent=agent(deployment={"volumes": [{"name": "a", "secret": {"secretName": "login"}}]})),
    "server": files(server=server(env=ENV)),
    "policy": files(
        agent=manifest("Agent", "ops/medic", V1, spec=V1_AGENT),
        policy=manifest("EgressPolicy", "ops/cluster", V1, spec={"destinations": [DESTINATION]}),
    ),
    "plugin": files(
        plugin=manifest("AgentPlugin", "ops/pager", PLUGIN["apiVersion"], spec=PLUGIN["spec"] | {"env": ENV})
    ),
}


def account(name: str, role: str) -> Json:
    return files(
        **{
            f"accounts__{name}": [
                manifest("ServiceAccount", f"ops/{name}"),
                binding(name, role, f"ops/{name}"),
            ]
        }
    )


def token(name: str) -> Json:
    secret = manifest("Secret", "ops/login", type="kubernetes.io/service-account-token")
    return files(accounts__login=annotate(secret, {"kubernetes.io/service-account.name": name}))


@pytest.mark.parametrize("holder", HOLDERS)
def test_stronger_role_is_a_risk(repo: Repository, holder: str) -> None:
    base = HOLDERS[holder] | token("robot") | account("robot", "view")
    result = review(repo, base, account("robot", "cluster-admin"))
    assert {finding["rule"] for finding in result["risks"]} == {"ability"}


@pytest.mark.parametrize("is_built", [False, pytest.param(True, marks=pytest.mark.oracle)])
def test_another_account_counts_only_once_its_token_is_used(repo: Repository, is_built: bool) -> None:
    base = HOLDERS["variable"] | token("robot") | account("robot", "view") | account("boss", "view")
    if is_built:
        resources = ["login.yaml", "robot.yaml", "boss.yaml"]
        base["accounts/kustomization.yaml"] = {"resources": resources, "commonAnnotations": {"team": "ops"}}
    assert not review(repo, base, account("boss", "cluster-admin"))["differs"]
    repo.commit()
    repo.write(token("boss"))
    for _ in ("cold cache", "warm cache"):
        assert repo.run("diff").json["risky"]
