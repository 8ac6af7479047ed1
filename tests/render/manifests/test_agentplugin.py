"""Validation and decoding of AgentPlugin manifests."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from kagent_render.common.diagnostics.model import Severity, deduplicate
from kagent_render.manifests.hub import AgentPlugin, PluginEnvVar
from tests.render.manifests.manifests import decode_text, decode_value, manifest, yaml_manifest
from tests.sample_manifests import reasons_and_fields

if TYPE_CHECKING:
    from kagent_render.common.diagnostics.model import Diagnostic


SPEC: dict[str, Any] = {"agentRef": "platform-agent", "image": "registry.example.com/p:1"}
SECRET = {"secretKeyRef": {"name": "s", "key": "k"}}


def plugin(**spec: Any) -> dict[str, Any]:
    """Build a minimal AgentPlugin with the given field overrides."""
    return manifest("v1alpha1", "AgentPlugin", {**SPEC, **spec})


def decode_valid(value: dict[str, Any]) -> AgentPlugin:
    index, diagnostics = decode_value(value)
    assert diagnostics == []
    (found,) = index.agent_plugins.values()
    return found


def decode_invalid(**spec: Any) -> list[Diagnostic]:
    index, diagnostics = decode_value(plugin(**spec))
    assert not index.agent_plugins
    assert index.broken.keys() == {("AgentPlugin", "team", "subject")}
    return deduplicate(diagnostics)


DOCUMENTED = """
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata:
  name: stockouthandler
  namespace: kubeagents-system
spec:
  agentRef: "platform-agent"
  image: "us-docker.pkg.dev/my-project/plugins/stockouthandler:v1.0.0"
  imagePullPolicy: IfNotPresent
  env:
    - name: SLACK_API_TOKEN
      valueFrom:
        secretKeyRef:
          name: slack-secrets
          key: api-token
  config: |
    platform_toolsets:
      google_chat:
        - stockout
"""


def test_decodes_upstream_example() -> None:
    index, diagnostics = decode_text(DOCUMENTED)
    assert diagnostics == []
    found = index.agent_plugins["kubeagents-system", "stockouthandler"]
    assert (found.agent, found.profile, found.pull_policy) == ("platform-agent", "", "IfNotPresent")
    assert found.image == "us-docker.pkg.dev/my-project/plugins/stockouthandler:v1.0.0"
    source = {"secretKeyRef": {"name": "slack-secrets", "key": "api-token"}}
    assert found.env == (PluginEnvVar("SLACK_API_TOKEN", source=source),)
    assert found.config == "platform_toolsets:\n  google_chat:\n    - stockout\n"
    assert found.metadata == {}


def test_decodes_target_profile_and_config() -> None:
    config = "platforms: {pubsub: {enabled: true}}\napprovals: {cron_mode: approve}\n"
    found = decode_valid(plugin(targetProfile="platform", config=config))
    assert (found.profile, found.config) == ("platform", config)


def test_optional_fields_have_defaults() -> None:
    found = decode_valid(plugin())
    assert (found.profile, found.config, found.env, found.pull_policy) == ("", "", (), None)
    assert found.spec == SPEC


ACCEPTED: dict[str, dict[str, Any]] = {
    "an empty agent": {"agentRef": ""},
    "an empty image": {"image": ""},
    "the policy Always": {"imagePullPolicy": "Always"},
    "the policy Never": {"imagePullPolicy": "Never"},
    "the policy IfNotPresent": {"imagePullPolicy": "IfNotPresent"},
    "a profile of one digit": {"targetProfile": "9"},
    "a profile that ends with a dash": {"targetProfile": "a-"},
    "the profile of a cluster": {"targetProfile": "cluster-prod-us-east1"},
    "a profile of 63 characters": {"targetProfile": "a" * 63},
    "a profile with the prefix default": {"targetProfile": "default-2"},
    "a null profile": {"targetProfile": None},
    "config that is not YAML": {"config": "a: ["},
    "an empty config": {"config": ""},
    "no variables": {"env": []},
    "a variable without a value": {"env": [{"name": "A"}]},
    "a variable twice": {"env": [{"name": "A", "value": "1"}, {"name": "A", "value": "2"}]},
    "an empty value with a source": {"env": [{"name": "A", "value": "", "valueFrom": SECRET}]},
    "a name with punctuation": {"env": [{"name": "a.b-c d/~!", "value": "1"}]},
}


@pytest.mark.parametrize("spec", ACCEPTED.values(), ids=ACCEPTED)
def test_accepts_valid_spec(spec: dict[str, Any]) -> None:
    decode_valid(plugin(**spec))


REJECTED: dict[str, tuple[dict[str, Any], str]] = {
    "no agent": ({"agentRef": None}, "spec.agentRef"),
    "an agent that is a number": ({"agentRef": 1}, "spec.agentRef"),
    "no image": ({"image": None}, "spec.image"),
    "an image with a password": ({"image": "https://user:word@registry.example.com/p"}, "spec.image"),
    "an unknown policy": ({"imagePullPolicy": "always"}, "spec.imagePullPolicy"),
    "an empty policy": ({"imagePullPolicy": ""}, "spec.imagePullPolicy"),
    "the default profile by name": ({"targetProfile": "default"}, "spec.targetProfile"),
    "a profile of 64 characters": ({"targetProfile": "a" * 64}, "spec.targetProfile"),
    "a profile in upper case": ({"targetProfile": "Platform"}, "spec.targetProfile"),
    "a profile with an underscore": ({"targetProfile": "a_b"}, "spec.targetProfile"),
    "a profile that begins with a dash": ({"targetProfile": "-a"}, "spec.targetProfile"),
    "a profile with a trailing newline": ({"targetProfile": "a\n"}, "spec.targetProfile"),
    "a profile with parent segments": ({"targetProfile": ".."}, "spec.targetProfile"),
    "config that is an object": ({"config": {"platforms": {}}}, "spec.config"),
    "variables as a mapping": ({"env": {"A": "1"}}, "spec.env"),
    "a variable without a name": ({"env": [{"value": "1"}]}, "spec.env[0].name"),
    "a variable with an empty name": ({"env": [{"name": ""}]}, "spec.env[0].name"),
    "a name with `=`": ({"env": [{"name": "A"}, {"name": "A=B"}]}, "spec.env[1].name"),
    "a name beyond ASCII": ({"env": [{"name": "GRÖSSE"}]}, "spec.env[0].name"),
    "a name with a tab": ({"env": [{"name": "A\tB"}]}, "spec.env[0].name"),
    "a name with a trailing newline": ({"env": [{"name": "A\n"}]}, "spec.env[0].name"),
    "a value that is a number": ({"env": [{"name": "A", "value": 1}]}, "spec.env[0].value"),
    "a value with a source": (
        {"env": [{"name": "A", "value": "1", "valueFrom": SECRET}]},
        "spec.env[0].valueFrom",
    ),
    "an empty value source": ({"env": [{"name": "A", "valueFrom": {}}]}, "spec.env[0].valueFrom"),
    "two sources": (
        {"env": [{"name": "A", "valueFrom": {**SECRET, "fieldRef": {"fieldPath": "metadata.name"}}}]},
        "spec.env[0].valueFrom",
    ),
}


@pytest.mark.parametrize(("spec", "field"), REJECTED.values(), ids=REJECTED)
def test_invalid_spec_reports_one_error(spec: dict[str, Any], field: str) -> None:
    assert reasons_and_fields(decode_invalid(**spec)) == [("InvalidSpec", field)]


def variable(**source: Any) -> dict[str, Any]:
    return {"env": [{"name": "A", "valueFrom": source}]}


SOURCES: dict[str, tuple[dict[str, Any], dict[str, Any]]] = {
    "secretKeyRef": ({"name": "s", "key": "k"}, {}),
    "configMapKeyRef": ({"name": "c", "key": "k", "optional": True}, {}),
    "fieldRef": ({"apiVersion": "v1", "fieldPath": "metadata.name"}, {}),
    "resourceFieldRef": ({"containerName": "c", "resource": "limits.cpu", "divisor": "1m"}, {}),
    "fileKeyRef": (
        {"volumeName": "v", "path": "p", "key": "k"},
        {"volumeName": "v", "path": "p", "key": "k", "optional": False},
    ),
}


@pytest.mark.parametrize(("name", "source"), SOURCES.items(), ids=SOURCES)
def test_value_source_gets_api_server_defaults(
    name: str, source: tuple[dict[str, Any], dict[str, Any]]
) -> None:
    written, stored = source
    (entry,) = decode_valid(plugin(**variable(**{name: written}))).env
    assert entry.source == {name: stored or written}


INCOMPLETE = {
    "secretKeyRef": ("name", "key"),
    "configMapKeyRef": ("name", "key"),
    "fieldRef": ("fieldPath",),
    "resourceFieldRef": ("resource",),
    "fileKeyRef": ("key", "path", "volumeName"),
}


@pytest.mark.parametrize(
    ("source", "field"), [(source, field) for source, fields in INCOMPLETE.items() for field in fields]
)
def test_value_source_requires_its_fields(source: str, field: str) -> None:
    written = {key: value for key, value in SOURCES[source][0].items() if key != field}
    found = decode_invalid(**variable(**{source: written}))
    assert reasons_and_fields(found) == [("InvalidSpec", f"spec.env[0].valueFrom.{source}.{field}")]


@pytest.mark.parametrize("source", SOURCES)
def test_value_source_rejects_unknown_fields(source: str) -> None:
    found = decode_invalid(**variable(**{source: {**SOURCES[source][0], "keys": "k"}}))
    assert reasons_and_fields(found) == [("UnknownField", f"spec.env[0].valueFrom.{source}.keys")]


@pytest.mark.parametrize("divisor", ["1", "1Mi", ".001M", "+1.k", "0", 1, 0])
def test_accepts_quantity_as_divisor(divisor: object) -> None:
    decode_valid(plugin(**variable(resourceFieldRef={"resource": "limits.memory", "divisor": divisor})))


@pytest.mark.parametrize("divisor", ["", "1Q", "1Mi\n", "Mi", ".", 1.5, True, [1], 2**53 + 1])
def test_rejects_invalid_divisor(divisor: object) -> None:
    found = decode_invalid(**variable(resourceFieldRef={"resource": "limits.cpu", "divisor": divisor}))
    assert reasons_and_fields(found) == [("InvalidSpec", "spec.env[0].valueFrom.resourceFieldRef.divisor")]


def test_rejects_cross_namespace_reference() -> None:
    found = decode_invalid(agentRef={"name": "a", "namespace": "b"})
    assert reasons_and_fields(found) == [("CrossNamespaceReference", "spec.agentRef.namespace")]
    found = decode_invalid(**variable(secretKeyRef={"name": "s", "key": "k", "namespace": "b"}))
    assert reasons_and_fields(found) == [
        ("CrossNamespaceReference", "spec.env[0].valueFrom.secretKeyRef.namespace")
    ]


def test_empty_profile_is_reported_and_treated_as_default() -> None:
    index, (diagnostic,) = decode_text(
        yaml_manifest("v1alpha1", "AgentPlugin", "agentRef: a\nimage: i\ntargetProfile: ''")
    )
    assert (diagnostic.reason.value, diagnostic.field, diagnostic.severity) == (
        "InvalidSpec",
        "spec.targetProfile",
        Severity.ERROR,
    )
    assert diagnostic.source is not None
    assert diagnostic.source.line == 9
    assert not index.broken
    found = index.agent_plugins["team", "subject"]
    assert found.profile == ""
    assert found.spec == {"agentRef": "a", "image": "i"}


def test_empty_profile_is_reported_with_other_errors() -> None:
    found = decode_invalid(targetProfile="", imagePullPolicy="Sometimes")
    assert reasons_and_fields(found) == [
        ("InvalidSpec", "spec.imagePullPolicy"),
        ("InvalidSpec", "spec.targetProfile"),
    ]


def test_mapping_config_suggests_block_scalar() -> None:
    (diagnostic,) = decode_invalid(config={"platforms": {}})
    assert "`config: |`" in (diagnostic.hint or "")


NAMES = ["a", "stockout", "plugin9", "a-b", "a_b", "my.plugin", "Stockout", "9lives", "a" * 57, "../up"]


@pytest.mark.parametrize("name", NAMES)
def test_name_syntax_is_not_validated_during_decoding(name: str) -> None:
    value = plugin()
    value["metadata"]["name"] = name
    assert decode_valid(value).name == name


@pytest.mark.parametrize("name", ["", None, 7, ["a"]])
def test_name_must_be_a_non_empty_string(name: object) -> None:
    value = plugin()
    value["metadata"]["name"] = name
    index, diagnostics = decode_value(value)
    assert reasons_and_fields(diagnostics) == [("InvalidSpec", "metadata.name")]
    assert not index.agent_plugins


STATUSES: dict[str, tuple[object, tuple[str, ...]]] = {
    "agents": ({"targetAgents": ["a", "b"]}, ("a", "b")),
    "null": ({"targetAgents": None}, ()),
    "no status": (None, ()),
    "another shape": ({"targetAgents": [1, {}, "a"]}, ("a",)),
    "no list": ({"targetAgents": "a"}, ()),
    "no object": ([], ()),
}
