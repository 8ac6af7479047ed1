"""Test the rules for credentials on the less common ways into a lock or a sandbox."""

from pathlib import Path

import pytest
import yaml

from tests.render.agentplugin.platform import OPERATOR_CONFIG, plugin
from tests.render.repository import AGENTS, OLD_AGENTS, Repository, config
from tests.running import tree
from tests.sample_manifests import build_manifest
from tests.tokens import fake_token

KEY = fake_token("ghp_", 36)
OPAQUE = fake_token("", 32, "0123456789abcdef")


def spare_harness(**reference: str) -> str:
    """Build a Harness that no agent uses, with a Secret that may go only to OpenAI."""
    workload = next(yaml.safe_load_all(AGENTS))["spec"]["workload"]
    env = [{"name": "OPENAI_API_KEY", "credentialRef": {"name": "platform", "key": "token", **reference}}]
    spec = {"python": {}, "workload": workload, "env": env}
    return yaml.safe_dump(build_manifest("kagent.dev/v1alpha2", "Harness", "spare", "shop", spec=spec))


PASTED = {
    "name of a Secret": (config(), AGENTS.replace("openai", OPAQUE)),
    "name of a 0.x Secret": (config(target="kagent/v0"), OLD_AGENTS.replace("openai", OPAQUE)),
    "name in an unused Harness": (config(), spare_harness(name=OPAQUE)),
    "key in an unused Harness": (config(), spare_harness(key=OPAQUE)),
    "key of an unused Harness's model": (
        config(),
        "---".join(AGENTS.split("---")[:2])
        .replace("token", OPAQUE)
        .replace("kagent: {}", "kagent: {memory: {modelConfigRef: {name: model}}}"),
    ),
    "key of an AgentPlugin's Secret": (
        OPERATOR_CONFIG,
        plugin("pager", env=[{"name": "A", "valueFrom": {"secretKeyRef": {"name": "a", "key": OPAQUE}}}]),
    ),
    "name of a header": (config(), AGENTS.replace("provider: OpenAI", f"defaultHeaders: {{{KEY}: a}}")),
    "AgentPlugin": (OPERATOR_CONFIG, plugin("pager", env=[{"name": "A", "value": KEY}])),
}


@pytest.mark.parametrize(("settings", "manifests"), PASTED.values(), ids=PASTED)
def test_pasted_key_is_not_written(tmp_path: Path, settings: object, manifests: str) -> None:
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": settings, "agents.yaml": manifests})
    assert {error["reason"] for error in repo.run("render", "--keep-going").errors} == {"CredentialLiteral"}
    written = b"".join(tree(tmp_path / "rendered").values()).decode()
    assert KEY not in written
    assert OPAQUE not in written


@pytest.mark.parametrize(
    "feature",
    [
        "memory: {modelConfigRef: {name: own}}",
        "compaction: {compactionInterval: 5, summarizer: {modelConfigRef: {name: own}}}",
    ],
    ids=["memory", "compaction"],
)
def test_model_of_a_harness_cannot_take_the_secret_of_another(tmp_path: Path, feature: str) -> None:
    azure = {"azureEndpoint": "https://mine.example.net", "apiVersion": "v"}
    spec = {"provider": "AzureOpenAI", "model": "m", "azureOpenAI": azure}
    secret = {"apiKeySecret": "platform", "apiKeySecretKey": "token"}
    model = build_manifest("api.kagent.dev/v1alpha3", "ModelConfig", "own", "shop", spec=spec | secret)
    repo = Repository(tmp_path)
    repo.write({"kagent-render.yaml": config(), "spare.yaml": spare_harness(), "own.yaml": model})
    repo.write({"agents.yaml": AGENTS.replace("kagent: {}", f"kagent: {{{feature}}}")})
    assert repo.findings() == [("CredentialDestination", "own.yaml")]


def test_annotation_that_looks_like_a_credential_has_a_warning(tmp_path: Path) -> None:
    repo, pager = Repository(tmp_path), yaml.safe_load(plugin("pager"))
    pager["metadata"]["annotations"] = {"example.com/password": "hunter2"}
    repo.write({"kagent-render.yaml": OPERATOR_CONFIG, "pager.yaml": pager})
    assert ("CredentialLiteral", "pager.yaml") in repo.findings("warning")
