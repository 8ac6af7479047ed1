"""A project learns what its runtime will lack, and gets a warning only where there is a remedy."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.publishing import Shop, skill_text, source
from tests.render.artifacts.git.backend import git_backend
from tests.render.team import edit
from tests.sample_manifests import build_manifest
from tests.servers import serving

DIGEST = f"sha256:{'ab' * 32}"
BYO = {"byo": {}, "workload": {"image": f"r.example.com/own@{DIGEST}", "command": ["/own"]}}


@pytest.fixture
def shop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Shop:
    return Shop.create(tmp_path, monkeypatch)


def list_problems(shop: Shop, *arguments: str) -> list[Any]:
    """Render, and return the warnings and errors."""
    found = shop.run("render", *arguments).json["diagnostics"]
    return [item for item in found if item["severity"] != "info"]


def add_object(shop: Shop, kind: str, spec: Any, api: str = "api.kagent.dev/v1alpha3") -> None:
    (shop.root / "extra.yaml").write_text(json.dumps(build_manifest(api, kind, "extra", "shop", spec=spec)))


def change(shop: Shop, kind: str, **spec: Any) -> None:
    path = shop.root / "clerk.yaml"
    objects = list(yaml.safe_load_all(path.read_text()))
    next(each for each in objects if each["kind"] == kind)["spec"].update(spec)
    path.write_text(yaml.safe_dump_all(objects))


@pytest.mark.parametrize(
    "name", ["ghcr.io/kagent-dev/kagent/app", "mirror.example.com/kagent-dev/kagent/new:1"]
)
def test_kagents_image_is_refused_by_its_prefix(shop: Shop, name: str) -> None:
    shop.write("ateapi/v1", {"kagent": {}, "workload": {"image": f"{name}@{DIGEST}"}})
    (error,) = (item for item in list_problems(shop) if item.get("field") == "spec.workload.image")
    assert error["severity"] == "error"
    assert "no shell" in error["hint"]


def test_byo_image_without_a_record_gets_one_warning(shop: Shop) -> None:
    shop.write(harness=BYO)
    (warning,) = list_problems(shop)
    assert (warning["reason"], warning["field"]) == ("CapabilityUnproven", "spec.byo")
    assert "kagent's SDK need the target `kagent/v1`" in warning["message"]
    shop.write("kagent/v1", BYO)
    assert "spec.byo" not in [item.get("field") for item in list_problems(shop)]


@pytest.mark.parametrize(
    ("origin", "is_usable"),
    [
        ("https://github.com", False),
        ("https://*.github.com", False),
        ("https://api.openai.com:8443", False),
        ("https://api.openai.com", True),
        ("https://*.openai.com", True),
        ("https://traces.example.com", True),
    ],
)
def test_destination_that_nothing_calls_is_reported_but_stays_in_the_lock(
    shop: Shop, origin: str, is_usable: bool
) -> None:
    shop.write()
    add_object(shop, "EgressPolicy", {"destinations": [{"origin": origin}]})
    change(shop, "Agent", egressPolicyRefs=[{"name": "extra"}])
    change(
        shop, "Harness", env=[{"name": "OTEL_EXPORTER_OTLP_ENDPOINT", "value": "https://traces.example.com"}]
    )
    assert [item["reason"] for item in list_problems(shop)] == ([] if is_usable else ["FieldIgnored"])
    (lock,) = shop.root.glob("rendered/*/*/*/revision.lock.yaml")
    assert origin.removeprefix("https://") in lock.read_text()
    edit(shop.root / "kagent-render.yaml", "ateapi/v1", "kagent/v1")
    assert not list_problems(shop)


@pytest.mark.parametrize(("service", "is_usable"), [("sts", True), ("bedrock-runtime", True), ("s3", False)])
def test_cloud_model_uses_only_its_own_host_and_that_for_tokens(
    shop: Shop, service: str, is_usable: bool
) -> None:
    shop.write()
    change(shop, "ModelConfig", provider="Bedrock", bedrock={"region": "us-east-1"})
    origin = f"https://{service}.us-east-1.amazonaws.com"
    add_object(shop, "EgressPolicy", {"destinations": [{"origin": origin}]})
    change(shop, "Agent", egressPolicyRefs=[{"name": "extra"}])
    reasons = [item["reason"] for item in list_problems(shop) if item["field"].endswith(".origin")]
    assert reasons == ([] if is_usable else ["FieldIgnored"])


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
@pytest.mark.parametrize(
    ("host", "passes"), [("litellm.llm.svc.cluster.local:4000", True), ("llm.example.com", False)]
)
def test_key_without_tls_is_a_warning_only_where_tls_could_work(
    shop: Shop, target: str, host: str, passes: bool
) -> None:
    shop.write(target)
    change(shop, "ModelConfig", openAI={"baseUrl": f"http://{host}/v1"})
    assert shop.reasons("render", "--strict") == ([] if passes else ["CredentialUnsupported"])


@pytest.mark.parametrize("target", ["ateapi/v1", "kagent/v1"])
@pytest.mark.parametrize("name", ["${MODEL}", "gpt-${VERSION:=5}", "$MODEL", "$(MODEL)"])
def test_unsubstituted_model_name_fails_strict(shop: Shop, target: str, name: str) -> None:
    shop.write(target)
    change(shop, "ModelConfig", model=name)
    assert shop.reasons("render", "--strict") == ["VariableUnresolved"]


@pytest.mark.parametrize("login", ["reader:secret", None])
def test_skill_that_only_the_author_can_download(
    shop: Shop, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, login: str | None
) -> None:
    commit = shop.publish({"returns/SKILL.md": skill_text("returns")})
    (tmp_path / "netrc").write_text("machine 127.0.0.1 login reader password secret\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    skills = [{"name": "returns", "source": source(commit, "returns")}]
    expected = ["SkillNeedsLogin"] if login else []
    with serving(git_backend(shop.kit.parent, login=login)) as server:
        edit(tmp_path / "gitconfig", f"file://{shop.kit.parent}", server.url)
        shop.write(skills=skills)
        assert not list_problems(shop), "kagent-apply gets a copy"
        shop.write("kagent/v1", skills=skills)
        assert [item["reason"] for item in list_problems(shop)] == expected
        requests = len(server.requests)
        assert shop.reasons("check", "--strict", "--offline") == expected
        assert shop.reasons("check", "--strict") == expected
        assert login or len(server.requests) == requests
