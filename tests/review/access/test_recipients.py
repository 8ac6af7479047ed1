"""A credential's recipient is its whole address."""

import pytest

from tests.review.access.objects import Json, agent, model, to_yaml
from tests.review.access.scenarios import (
    BASE,
    NO_BASE,
    env,
    files,
    flux_clusters,
    header,
    hosted,
    in_dev,
    own_pod,
)
from tests.review.access.verdicts import review
from tests.review.inventory.repository import Repository
from tests.running import run

GATEWAY = "https://llm.example.com"
OURS, THEIRS = "79837de27b9a615c1a5ec6cc16db7f02", "c4b7190ea9af4f66916abf05676139a8"


def calls(url: str = GATEWAY, **headers: str) -> Json:
    fields = (
        {"defaultHeaders": {name.replace("_", "-"): text for name, text in headers.items()}}
        if headers
        else {}
    )
    return files(model=model(openAI={"baseUrl": url}, **fields))


def logs_in(url: str) -> Json:
    return hosted(url, headersFrom=header("login"))


OTHER = {
    "public domain": (calls("http://gateway.tools.svc.cluster.local"), calls("https://gateway.tools")),
    "public domain over HTTP": (calls("http://gateway.tools.svc"), calls("http://gateway.tools")),
    "Service": (calls("https://gateway.tools"), calls("https://gateway.tools.svc")),
    "public domain after a bare name": (calls("http://gateway"), calls("https://gateway.ops")),
    "final dot": (calls("http://gateway.tools"), calls("http://gateway.tools.")),
    "account in the query": (calls(f"{GATEWAY}/?team=a"), calls(f"{GATEWAY}/?team=b")),
    "account below a variable": (calls("https://llm.${DOMAIN}/a"), calls("https://llm.${DOMAIN}/b")),
    "parent segment": (calls(f"{GATEWAY}/a"), calls(f"{GATEWAY}/a/../b")),
    "backslash": (calls(), calls("https://other.example.net\\@llm.example.com")),
    "Host header": (calls(), calls(Host="other")),
    "header with a URL": (calls(), calls(X_Next="https://other.example.net")),
    "header with a domain": (calls(), calls(X_Next="other.example.net")),
    "header that ends in `origin`": (calls(), calls(X_Upstream_Origin="https://other.example.net")),
    "account in a URL that cannot be parsed": (calls(f"{GATEWAY}:port/a"), calls(f"{GATEWAY}:port/b")),
    "backslash in a proxy's address": (
        own_pod(env=env(HTTPS_PROXY="https://a.example.net\\@llm.example.com")),
        own_pod(env=env(HTTPS_PROXY="https://b.example.net\\@llm.example.com")),
    ),
    "organization": (calls(), files(model=model(openAI={"baseUrl": GATEWAY, "organization": "b"}))),
    "account like a version": (calls(f"{GATEWAY}/v1/v11/x"), calls(f"{GATEWAY}/v1/v12/x")),
    "removed header": (calls(X_Tenant="a"), calls()),
    "server's public domain": (logs_in("http://db.tools.svc/mcp"), logs_in("https://db.tools/mcp")),
    "server's account": (logs_in(f"{GATEWAY}/a/mcp"), logs_in(f"{GATEWAY}/b/mcp")),
}
SAME = {
    "version": (calls(), calls(f"{GATEWAY}/v2/")),
    "version below a variable": (calls("https://llm.${DOMAIN}"), calls("https://llm.${DOMAIN}/v1")),
    "version in the query": (calls(f"{GATEWAY}?api-version=1"), calls(f"{GATEWAY}?api-version=2")),
    "full name of a Service": (calls("http://gateway.tools"), calls("http://gateway.tools.svc")),
    "short name of a Service in Git": (calls("http://tools.ops.svc"), calls("http://tools.ops")),
    "statistics": (calls(), calls(HTTP_Referer="https://shop.example.com", X_Title="Shop")),
    "word within a header's name": (calls(), calls(X_Security_Level="high")),
    "rotated key": (calls(f"{GATEWAY}?api_key=a"), calls(f"{GATEWAY}?api_key=b")),
    "rotated password": (calls("https://u:a!@llm.example.com"), calls("https://u:b!@llm.example.com")),
    "transport": (logs_in(f"{GATEWAY}/a/sse"), logs_in(f"{GATEWAY}/a/mcp")),
}


@pytest.mark.parametrize("name", OTHER)
def test_another_recipient_fails(repo: Repository, name: str) -> None:
    assert "credential" in [risk["rule"] for risk in review(repo, *OTHER[name])["risks"]]


@pytest.mark.parametrize("directory", ["envs/dev", "manual"], ids=["deployed", "without a deployer"])
def test_new_agent_may_not_send_a_known_key_to_another_account(repo: Repository, directory: str) -> None:
    base = NO_BASE | in_dev(BASE | calls(f"{GATEWAY}/a")) | flux_clusters(dev="dev")
    objects = to_yaml([agent(name="new"), model(openAI={"baseUrl": f"{GATEWAY}/b"})])
    risks = review(repo, base, {f"{directory}/new.yaml": objects.replace("chat", "second")})["risks"]
    assert [risk["rule"] for risk in risks] == ["credential"]


@pytest.mark.parametrize("name", SAME)
def test_the_same_recipient_passes(repo: Repository, name: str) -> None:
    assert review(repo, *SAME[name])["risks"] == []


@pytest.mark.parametrize("rest", ["/v1/{}/openai?token={}", "/v1?account={}&token={}"])
def test_changed_account_is_a_risk_although_it_is_hidden(repo: Repository, rest: str) -> None:
    tokens = "Zx81kQp02LmN7vBt4Rw9", "Hq37sYd94JcV1nXe6Ua5"
    urls = [GATEWAY + rest.format(*parts) for parts in zip((OURS, THEIRS), tokens, strict=True)]
    assert review(repo, calls(urls[0]), calls(urls[1]))["risky"]
    shown = run("diff", "-o", "markdown", cwd=repo.path).out
    assert "new value, not shown" in shown
    assert not any(text in shown for text in (OURS, THEIRS, *tokens))
