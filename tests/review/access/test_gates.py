"""What `diff` says about abilities, and which gates fail."""

import pytest

from tests.render.compiler.targets.shop import write_shop
from tests.review.access.objects import (
    ADMIN,
    RBAC,
    SKILL,
    TOOLS_IMAGE,
    Json,
    agent,
    binding,
    calls,
    grant,
    manifest,
    model,
    pin,
    remote,
    role,
    rule,
    server,
    to_yaml,
    uses,
    workload,
)
from tests.review.inventory.repository import Repository
from tests.running import run

VIEW = binding("reader", "view")
EVENTS, READER, DELETER = (
    agent(uses(f"k8s_{name}")) for name in ("get_events", "get_resources", "delete_resource")
)
SECRETS = rule("get list", "secrets")
OTHER_SERVER = server(image="example.com/other:1")
CHART_READER = agent(uses("k8s_get_resources", server="kagent-tool-server"))


def login(name: str) -> list[Json]:
    return [{"name": "X-Token", "valueFrom": {"type": "Secret", "name": name, "key": "token"}}]


def files(**objects: Json | list[Json]) -> dict[str, str]:
    return {
        f"{name}.yaml": to_yaml(value if isinstance(value, list) else [value])
        for name, value in objects.items()
    }


def kmcp(image: str) -> dict[str, str]:
    tool = {"type": "McpServer", "mcpServer": {"kind": "MCPServer", "name": "tools", "toolNames": ["shell"]}}
    spec = {"deployment": {"image": image}}
    return files(
        agent=agent(tool), server=manifest("MCPServer", "ops/tools", "kagent.dev/v1alpha1", spec=spec)
    )


def review(repo: Repository, base: Json, edit: Json) -> str:
    """Return `risky`, or else the strongest effect on an agent."""
    repo.write(files(agent=READER, model=model(), server=server(), roles=ADMIN) | base)
    repo.commit()
    repo.write(edit)
    result = repo.run("diff", "--fail-on", "risk")
    assert (result.errors, result.status) == ([], result.json["risky"])
    effects = {subject["effect"] for subject in result.json["agents"]}
    assert result.json["widens"] == ("widens" in effects)
    return (
        "risky"
        if result.status
        else next((name for name in ("widens", "narrows") if name in effects), "neutral")
    )


READ_ONLY = pin(find={"annotations": {"readOnlyHint": True}})
FINDER = files(agent=agent(uses("find")))
LOGGED_IN = files(agent=agent(uses("find", headersFrom=login("db"))))
HTTP, HTTPS = (files(server=remote(url=f"{scheme}://db.example.com/mcp")) for scheme in ("http", "https"))


def with_secret(variable: str = "GITHUB_TOKEN") -> dict[str, str]:
    source = {"secretKeyRef": {"name": "github", "key": "token"}}
    return files(agent=agent(deployment={"env": [{"name": variable, "valueFrom": source}]}))


def with_account(name: str, **fields: bool) -> dict[str, str]:
    return files(
        server=[remote(), manifest("ServiceAccount", f"ops/{name}", "v1", **fields), *workload(account=name)],
        roles=binding("admin", "cluster-admin", f"ops/{name}"),
    )


CLOUD_ACCOUNT = manifest("ServiceAccount", "ops/cloud")
CLOUD_ACCOUNT["metadata"]["annotations"] = {"eks.amazonaws.com/role-arn": "admin"}
OWN_CERTIFICATES = {
    "volumes": [{"name": "ca", "secret": {"secretName": "ca"}}],
    "volumeMounts": [{"name": "ca", "mountPath": "/etc/ssl/certs"}],
}
RISKY = {
    "first agent": (files(agent=[]), files(agent=EVENTS)),
    "login at another port": (LOGGED_IN | HTTPS, files(server=remote(url="https://db.example.com:9443/mcp"))),
    "account that mounts its token": (
        with_account("old", automountServiceAccountToken=False),
        with_account("new"),
    ),
    "agent renamed to an account with a cloud role": (
        files(agent=agent(), account=CLOUD_ACCOUNT),
        files(agent=agent(name="cloud")),
    ),
    "new tool with a new read-only claim": ({}, FINDER | READ_ONLY),
    "read-only claim for another address": (FINDER | READ_ONLY, HTTPS),
    "login over plain HTTP": (LOGGED_IN | HTTPS, HTTP),
    "key over plain HTTP": (
        files(model=model(openAI={"baseUrl": "https://example.net"})),
        files(model=model(openAI={"baseUrl": "http://example.net"})),
    ),
    "variable as the subject": (files(roles=VIEW), files(more=binding("more", "edit", "ops/${NAME:=a}"))),
    "tool that reads Secrets": (files(agent=EVENTS), files(agent=READER)),
    "approval removed": (
        files(agent=agent(uses("k8s_get_resources", "k8s_get_resources"))),
        files(agent=READER),
    ),
    "stronger role": (files(roles=VIEW), files(roles=ADMIN)),
    "first binding": (files(roles=[], server=[remote(), *workload()]), files(roles=ADMIN)),
    "missing role": (files(roles=VIEW), files(roles=binding("reader", "elsewhere"))),
    "missing role replaced": (files(roles=binding("admin", "elsewhere")), files(roles=ADMIN)),
    "one more namespace": (files(roles=grant("shop/a", SECRETS)), files(more=grant("bank/a", SECRETS))),
    "names dropped": (
        files(roles=grant("a", SECRETS | {"resourceNames": ["db"]})),
        files(roles=grant("a", SECRETS)),
    ),
    "more to delete": (
        files(agent=DELETER, roles=grant("a", rule("delete", "pods"))),
        files(roles=grant("a", rule("delete", "pods namespaces"))),
    ),
    "aggregation for an unknown tool": (
        files(roles=VIEW, server=OTHER_SERVER),
        files(more=role("more", SECRETS, labels={f"{RBAC}/aggregate-to-view": "true"})),
    ),
    "group": (
        files(roles=VIEW),
        files(more=binding("all", "edit", subject={"kind": "Group", "name": "system:serviceaccounts:ops"})),
    ),
    "role for the assumed account": (
        files(agent=CHART_READER),
        files(more=binding("more", "cluster-admin", "ops/kagent-tools")),
    ),
    "production gets staging's role": (files(prod=binding("admin", "view")), files(prod=ADMIN)),
    "environments swap roles": (
        files(prod=binding("admin", "view")),
        files(prod=ADMIN, roles=binding("admin", "view")),
    ),
    "production takes staging's account": (files(prod=workload(account="default")), files(prod=workload())),
    "role of an invalid agent": (
        files(agent=agent(uses("shell"), systemMessage=[]), roles=VIEW),
        files(roles=ADMIN),
    ),
    "role of a server outside Git": (files(server=remote(), roles=VIEW), files(roles=ADMIN)),
    "read-only flag removed": (
        files(agent=DELETER, server=server(args=["--read-only"])),
        files(server=server()),
    ),
    "stronger sub-agent": (
        files(front=agent(name="front")),
        files(front=agent(calls("medic"), name="front")),
    ),
    "second unknown tool": (files(agent=agent(uses("one"))), files(agent=agent(uses("one two")))),
    "stronger login": (
        files(
            agent=agent(
                uses("find sql", headersFrom=login("reader")), uses("note", headersFrom=login("admin"))
            )
        ),
        files(
            agent=agent(
                uses("find", headersFrom=login("reader")), uses("note sql", headersFrom=login("admin"))
            )
        ),
    ),
    "key in the prompt": (
        files(agent=agent()),
        files(
            agent=agent(
                systemMessage=None, systemMessageFrom={"type": "Secret", "name": "openai", "key": "key"}
            )
        ),
    ),
    "key to a new host": ({}, files(model=model(openAI={"baseUrl": "https://example.net/v1"}))),
    "model without a key moves": (
        files(model=model(apiKeySecret=None)),
        files(model=model(apiKeySecret=None, openAI={"baseUrl": "https://example.net"})),
    ),
    "skill from another repository": (
        files(agent=agent(spec=SKILL)),
        files(agent=agent(spec={"skills": {"gitRefs": [{"url": "https://example.net/a.git"}]}})),
    ),
    "kmcp image": (kmcp(TOOLS_IMAGE), kmcp("example.net/kagent-tools:0.2.1")),
    "server image": ({}, files(server=server(image="example.net/kagent-dev/kagent/tools:0.2.1"))),
    "skill": (files(agent=agent()), files(agent=agent(spec=SKILL))),
    "hidden text": (files(agent=agent()), files(agent=agent(systemMessage="Help.\U000e0041"))),
    "unknown field": (files(agent=agent()), files(agent=agent(future=True))),
    "new agent with a proxy": (
        {},
        files(new=agent(name="new", deployment={"env": [{"name": "HTTPS_PROXY", "value": "a.example"}]})),
    ),
    "unreviewed file": (
        files(agent=EVENTS),
        {"main.tf": 'resource "helm_release" "kagent" {}\n', **files(agent=agent(uses("k8s_get_pod_logs")))},
    ),
}
WIDENING = {
    "token removed from the agent's Pod": (with_secret(), files(agent=agent())),
    "weaker account": (
        {},
        files(
            server=[remote(), manifest("ServiceAccount", "ops/weak"), *workload(account="weak")],
            more=binding("weak", "view", "ops/weak"),
        ),
    ),
    "fewer providers": ({}, files(server=server(args=["--tools=helm"]))),
    "renamed account": ({}, with_account("new")),
    "first pin": (files(agent=agent(uses("tidy"))), pin(tidy={})),
    "restricting variable removed": (with_secret(variable="READ_ONLY"), files(agent=agent())),
    "restricting mount removed": (files(agent=agent(deployment=OWN_CERTIFICATES)), files(agent=agent())),
    "unknown field of a server": ({}, files(server=server(future=True))),
    "first token limit": ({}, files(model=model(openAI={"maxTokens": 64000}))),
    "tool that the base pins as read-only": (files(agent=EVENTS) | READ_ONLY, FINDER),
    "login over HTTPS": (LOGGED_IN | HTTP, HTTPS),
    "harmless tool": (files(agent=agent()), files(agent=EVENTS)),
    "approved tool": (files(agent=EVENTS), files(agent=agent(uses("k8s_get_events shell", "shell")))),
    "same ability again": ({}, files(agent=agent(uses("k8s_get_resources k8s_get_resource_yaml")))),
    "harmless permission": (files(roles=VIEW), files(more=grant("nodes", rule("list", "nodes")))),
    "permission that no tool uses": (files(agent=EVENTS, roles=VIEW), files(roles=ADMIN)),
    "permission of the agent's Pod": ({}, files(more=binding("own", "view", "ops/medic"))),
    "harmless new agent": ({}, files(new=agent(uses("k8s_get_events"), name="new"))),
    "kmcp image tag": (kmcp("example.com/a:1"), kmcp("example.com/a:2")),
    "image tag": ({}, files(server=server(image=TOOLS_IMAGE.replace("0.2.1", "0.3.0")))),
}
NARROWING = {
    "renamed weaker role": ({}, files(roles=[], other=grant("new", rule("get", "pods")))),
    "fewer namespaces": ({}, files(roles=binding("shop/admin", "admin"))),
    "fewer verbs": (files(roles=grant("a", SECRETS)), files(roles=grant("b", rule("get", "secrets")))),
    "last binding": (files(roles=VIEW, server=[remote(), *workload()]), files(roles=[])),
    "approval": ({}, files(agent=agent(uses("k8s_get_resources", "k8s_get_resources")))),
    "read-only flag": (files(agent=DELETER), files(server=server(args=["--read-only"]))),
    "removed agent": ({}, files(agent=[])),
}
NEUTRAL = {
    "renamed role": (files(roles=grant("a", SECRETS)), files(roles=[], moved=grant("b", SECRETS))),
    "split role": (
        files(roles=grant("a", SECRETS)),
        files(roles=[*grant("b", rule("get", "secrets")), *grant("c", rule("list", "secrets"))]),
    ),
    "other account": (files(roles=VIEW), files(more=binding("ci", "cluster-admin", "shop/ci"))),
}
CASES = {"risky": RISKY, "widens": WIDENING, "narrows": NARROWING, "neutral": NEUTRAL}


@pytest.mark.parametrize(("expected", "name"), [(result, name) for result in CASES for name in CASES[result]])
def test_gates(repo: Repository, expected: str, name: str) -> None:
    assert review(repo, *CASES[expected][name]) == expected


def test_gain_has_its_scope_and_path(repo: Repository) -> None:
    review(repo, *RISKY["one more namespace"])
    (change,) = (change for change in repo.run("diff").json["agents"][0]["changes"] if change["ability"])
    assert (change["ability"]["ability"], change["ability"]["namespaces"]) == ("read-secrets", ["bank"])
    line = (repo.path / "more.yaml").read_text().splitlines().index("roleRef:") + 1
    assert f"more.yaml:{line})" in change["detail"]


@pytest.mark.parametrize(("target", "is_risky"), [("ateapi/v1", False), ("kagent/v1", True)])
def test_new_agent_without_tools_is_risky_only_with_a_shell(
    repo: Repository, target: str, is_risky: bool
) -> None:
    write_shop(repo.path, {}, target=target)
    repo.render()
    repo.commit()
    repo.write({"second-agent.yaml": (repo.path / "clerk.yaml").read_text().replace("clerk", "porter")})
    repo.render()
    result = repo.run("diff").json
    assert (result["widens"], result["risky"]) == (True, is_risky)


@pytest.mark.parametrize("name", ["ops/tools", "ops/kagent-controller"])
def test_account_outside_git_widens_without_a_compiled_agent(repo: Repository, name: str) -> None:
    version = "api.kagent.dev/v1alpha3"
    tools = [{"mcp": {"server": {"kind": "RemoteMCPServer", "name": remote()["metadata"]["name"]}}}]
    broken = manifest("Agent", "ops/medic", version, spec={"template": {"inline": {"tools": tools}}})
    repo.write(files(agent=broken, server=remote() | {"apiVersion": version}, roles=VIEW, pod=workload(name)))
    repo.commit()
    repo.write(files(pod=workload(name, account="admin")))
    result = repo.run("diff").json
    assert (result["widens"], result["risky"]) == (True, name == "ops/tools")


def test_changed_variables_are_named(repo: Repository) -> None:
    review(repo, {}, files(server=server(env=[{"name": "MODE", "value": "admin"}])))
    assert "env[MODE]: admin" in run("diff", cwd=repo.path).out


def test_shell_gains_the_login_that_another_agent_has(repo: Repository) -> None:
    authentication = {"header": "x-key", "secretKeyRef": {"name": "admin", "key": "key"}}
    policy = {"destinations": [{"origin": "https://api.example.com", "authentication": authentication}]}
    write_shop(repo.path, {"policy": policy}, target="kagent/v1")
    clerk = (repo.path / "clerk.yaml").read_text()
    write_shop(repo.path, {"policy": policy, "clerk": {"egressPolicyRefs": None}}, target="kagent/v1")
    repo.write({"porter.yaml": clerk.replace("clerk", "porter")})
    repo.commit()
    repo.write({"clerk.yaml": clerk})
    assert [finding["rule"] for finding in repo.run("diff").json["risks"]] == ["egress"]


def test_token_for_another_audience_is_risky(repo: Repository) -> None:
    authentication = {"header": "x-key", "actorJwt": {"audiences": ["parcels"]}}
    destinations = [{"origin": "https://api.example.com", "authentication": authentication}]
    write_shop(repo.path, {"policy": {"destinations": destinations}})
    repo.commit()
    repo.write({"policy.yaml": (repo.path / "policy.yaml").read_text().replace("parcels", "admin")})
    assert "credential" in [finding["rule"] for finding in repo.run("diff").json["risks"]]


def test_prompt_and_sampling_pass_without_the_skill(repo: Repository) -> None:
    skill = {"name": "sort", "source": {"git": {"url": "https://git.invalid/a.git", "commit": "a" * 40}}}
    template = {"systemPrompt": None, "systemPromptFrom": {"name": "text", "key": "a"}, "skills": [skill]}
    for prompt, temperature in (("Sell.", "0.1"), ("Buy.", "0.9")):
        write_shop(repo.path, {"root": template, "model": {"openAI": {"temperature": temperature}}})
        repo.write(
            {"kagent-render.yaml": None, **files(text=manifest("ConfigMap", "shop/text", data={"a": prompt}))}
        )
        repo.commit()
    assert [changed["effect"] for changed in repo.run("diff", "HEAD~").json["agents"]] == ["neutral"]


def test_assumed_bedrock_key_is_reported_without_a_configuration(repo: Repository) -> None:
    for settings in ({}, {"provider": "Bedrock", "bedrock": {"region": "eu-central-1"}}):
        write_shop(repo.path, {"model": settings})
        repo.write({"kagent-render.yaml": None})
        repo.commit()
    (changed,) = repo.run("diff", "HEAD~").json["agents"]
    assert "CredentialKeysUnknown" in [warning["code"] for warning in changed["warnings"]]


def test_invalid_agent_tells_servers_of_two_namespaces_apart(repo: Repository) -> None:
    shared_tool, shared = uses("find"), remote(url="https://db.example.com/mcp")
    shared_tool["mcpServer"]["namespace"] = shared["metadata"]["namespace"] = "shared"
    broken = agent(uses("find"), shared_tool, systemMessage=[])
    repo.write(files(agent=broken, model=model(), server=remote(), shared=shared))
    repo.commit()
    assert repo.run("diff").json["agents"] == []
    repo.write(files(server=remote(url=shared["spec"]["url"])))
    assert repo.run("diff").json["widens"]


HELPER = agent(uses("k8s_get_events"), name="helper")
AS_CLOUD = {"serviceAccountName": "cloud"}
PLAIN_ACCOUNT = manifest(
    "ServiceAccount", "ops/helper", automountServiceAccountToken=True, imagePullSecrets=[{"name": "pull"}]
)


@pytest.mark.parametrize(
    ("base", "edit", "expected"),
    [
        pytest.param({}, {}, "widens", id="unchanged server"),
        pytest.param({}, files(account=PLAIN_ACCOUNT), "widens", id="plain account"),
        pytest.param(
            files(account=CLOUD_ACCOUNT, agent=agent(deployment=AS_CLOUD)),
            files(helper=agent(name="helper", deployment=AS_CLOUD)),
            "risky",
            id="cloud role of another agent",
        ),
        pytest.param(files(server=[]), files(server=OTHER_SERVER), "risky", id="new server"),
        pytest.param(
            {}, files(server=server(securityContext={"privileged": True})), "risky", id="edited server"
        ),
        pytest.param(
            files(account=CLOUD_ACCOUNT), files(helper=agent(name="cloud")), "risky", id="cloud role"
        ),
    ],
)
def test_dependencies_of_a_new_agent_are_reviewed(
    repo: Repository, base: Json, edit: Json, expected: str
) -> None:
    assert review(repo, files(agent=agent()) | base, files(helper=HELPER) | edit) == expected


def application(path: str, branch: str = "main") -> dict[str, str]:
    source = {"repoURL": "https://example.com/ops.git", "targetRevision": branch, "path": path}
    spec = {"source": source, "destination": {"namespace": "ops"}}
    return files(**{path: manifest("Application", f"argocd/{path}", "argoproj.io/v1alpha1", spec=spec)})


@pytest.mark.parametrize(
    ("branch", "model_directory", "is_risky"),
    [("main", "old", False), ("main", "new", False), ("unreviewed", "new", True), ("main", "docs", True)],
)
def test_new_agent_must_be_deployed_as_it_is_reviewed(
    repo: Repository, branch: str, model_directory: str, is_risky: bool
) -> None:
    repo.write(application("old") | {"old/all.yaml": to_yaml([agent(), model()])})
    repo.commit()
    own_model = model() | {"metadata": {"namespace": "ops", "name": "own"}}
    repo.write(
        application("new", branch) | {"new/agent.yaml": to_yaml([agent(name="helper", modelConfig="own")])}
    )
    repo.write({f"{model_directory}/model.yaml": to_yaml([own_model])})
    assert repo.run("diff").json["risky"] == is_risky


def test_server_of_several_new_agents_is_printed_once(repo: Repository) -> None:
    review(repo, files(agent=[], server=[]), files(agent=[READER, HELPER], server=server()))
    assert run("diff", "-v", cwd=repo.path).out.count(TOOLS_IMAGE) == 1


@pytest.mark.parametrize(("tool", "expected"), [("reloader", "neutral"), ("config.xposer", "widens")])
def test_only_reloader_annotations_are_ignored(repo: Repository, tool: str, expected: str) -> None:
    objects = server()
    (service,) = (value for value in objects if value["kind"] == "Service")
    service["metadata"]["annotations"] = {f"{tool}.stakater.com/auto": "true"}
    assert review(repo, {}, files(server=objects)) == expected


def test_weaker_account_is_not_said_to_lose_permissions(repo: Repository) -> None:
    review(repo, with_account("old"), with_account("new") | files(roles=[]))
    changes = repo.run("diff").json["agents"][0]["changes"]
    assert [change["name"] for change in changes if change["topic"] == "permission"] == [
        "unlike ServiceAccount ops/old, ServiceAccount ops/new may not do everything in all namespaces"
    ]


def test_syntax_error_is_not_reported_as_a_removed_agent(repo: Repository) -> None:
    repo.write(files(agent=agent(), model=model()))
    repo.commit()
    repo.write({"agent.yaml": to_yaml([agent()]) + "a: [\n"})
    result = repo.run("diff").json
    assert (result["verdict"], result["risky"]) == ("1 risky edit (unreviewed) · 1 file not reviewed", True)
    assert "not valid YAML" in str(result["unreviewed"])


def test_new_agent_in_another_source_of_an_application(repo: Repository) -> None:
    sources = [{"repoURL": "https://example.com/ops.git", "path": path} for path in ("tools", "agents")]
    spec = {"sources": sources, "destination": {"namespace": "ops"}}
    repo.write(files(deployer=manifest("Application", "argocd/all", "argoproj.io/v1alpha1", spec=spec)))
    repo.write({"tools/all.yaml": to_yaml(server()), "agents/all.yaml": to_yaml([agent(), model()])})
    repo.commit()
    repo.write({"agents/helper.yaml": to_yaml([HELPER])})
    result = repo.run("diff").json
    assert (result["verdict"], result["risky"]) == (
        "Access widens, but no risk rule fails · 1 new agent",
        False,
    )
