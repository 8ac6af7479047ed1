"""What we lock is what the deployer reads, and what cannot work in a cluster is reported."""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.common.formats.yaml_reader import read_yaml
from kagent_render.compiler.controller.v0.agents import compile_v0_agents
from kagent_render.sources.files.ambiguous import search_ambiguous
from tests.render.shop import SERVER, Shop
from tests.running import EXAMPLE
from tests.sample_manifests import documents, format_manifest, model, reasons_and_fields, server
from tests.support import find_program


@pytest.fixture
def shop(tmp_path: Path) -> Shop:
    project = Shop(tmp_path)
    project.inline["tools"] = [{"mcp": {"server": SERVER, "tools": ["find"]}}]
    return project


def list_problems(shop: Shop) -> list[tuple[str, str]]:
    return [
        (error["reason"], error["field"]) for error in shop.run("render", "--strict", "-o", "json").errors
    ]


def kustomize(shop: Shop, *extra: str, **settings: Any) -> None:
    find_program("kustomize")
    shop.config["entrypoints"] = [{"kustomize": "."}]
    resources = [*(f"{name}.yaml" for name in shop.objects), *extra]
    (shop.root / "kustomization.yaml").write_text(yaml.safe_dump({"resources": resources, **settings}))


@pytest.mark.server
def test_warning_is_given_exactly_if_kustomize_disagrees(tmp_path: Path) -> None:
    values = (
        "yes",
        "No",
        "ON",
        "off",
        "y",
        "N",
        "yEs",
        "true",
        "'yes'",
        "!!str no",
        "&a no",
        "no way",
        "[a,no]",
        "{y: 1}",
        "2024-10-21",
        "2024-1-2",
        "'2024-10-21'",
        "2024-02-15-preview",
        "2024-13-01",
        "2024-10-21T10:00:00Z",
        "2024-10-21T10:00:00.50Z",
        "2024-10-21 10:00:00",
        "2024-10-21T10:00:00+00:00",
        "2024-10-21T10:00:00+02:00",
    )
    texts = {f"m{index}": model(f"\n  a: {value}", f"m{index}") for index, value in enumerate(values)}
    texts["dated"] = model("{}", "dated, annotations: {reviewed: 2024-10-21}")
    (tmp_path / "a.yaml").write_text("---\n".join(texts.values()))
    (tmp_path / "kustomization.yaml").write_text("resources: [a.yaml]")
    output = subprocess.check_output([find_program("kustomize"), "build", tmp_path])
    built = {document.value["metadata"]["name"]: document.value for document in read_yaml(output)}
    for name, text in texts.items():
        disagrees = read_yaml(text.encode())[0].value != built[name]
        assert bool(search_ambiguous("a.yaml", text.encode())) == disagrees, text


def test_ambiguous_value_counts_only_in_what_agents_use(shop: Shop) -> None:
    config_map = (
        "{apiVersion: v1, kind: ConfigMap, metadata: {namespace: shop, name: a}, data: {v: 2024-10-21}}"
    )
    other = format_manifest("apps/v1", "Deployment", "web", "{paused: no}")
    ours = model("{model: a, defaultHeaders: {Version: 2024-10-21}}")
    (shop.root / "mixed.yaml").write_text(f"{config_map}\n---\n{other}---\n{ours}")
    assert list_problems(shop) == [("ValueAmbiguous", "spec.defaultHeaders.Version")]
    shop.server["headersFrom"] = [{"name": "V", "valueFrom": {"type": "ConfigMap", "name": "a", "key": "v"}}]
    assert ("ValueAmbiguous", "data.v") in list_problems(shop)


@pytest.mark.parametrize(
    ("spec", "field"),
    [
        ("{a: [b, {c: d}, [e, no]]}", ("a", 2, 1)),
        ("{a: {b: c}, y: d}", ("true",)),
        ("{on: {2024-10-21: a}}", ("true", "2024-10-21")),
        ("{<<: {a: off}}", ("<<", "a")),
    ],
)
def test_ambiguous_value_is_found_at_its_field(spec: str, field: tuple[str | int, ...]) -> None:
    text = f"{model('{a: yes}', 'first')}---\n{model(spec)}"
    assert search_ambiguous("a.yaml", text.encode())[-1].field == ("spec", *field)


def test_value_of_a_secret_is_not_kept_for_looking_like_a_date() -> None:
    secret = "{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {password: 1984-10-21}}"
    other = "{kind: ConfigMap, data: {<<: {a: off}, b: no, y: null}}"
    (document,) = read_yaml(f"{{kind: List, items: [{secret}, {other}]}}".encode())
    assert [scalar.text for scalar in document.ambiguous] == ["off", "no", "y"]


@pytest.mark.server
def test_ambiguous_value_in_a_patch(shop: Shop) -> None:
    patch = format_manifest("api.kagent.dev/v1alpha3", "ModelConfig", "model", "{model: 2024-10-21}")
    (shop.root / "patch.yaml").write_text(patch)
    kustomize(shop, patches=[{"path": "patch.yaml", "target": {"kind": "ModelConfig"}}])
    assert list_problems(shop) == [("ValueAmbiguous", "spec.model")]


@pytest.mark.server
@pytest.mark.parametrize(
    "metadata",
    [
        "namespace: other, <<: {namespace: shop}",
        "namespace: other, annotations: {config.kubernetes.io/local-config: false}",
    ],
)
def test_spelling_cannot_hide_an_object_in_a_list_of_files(shop: Shop, metadata: str) -> None:
    (shop.root / "a.yaml").write_text(f"apiVersion: v1\nkind: Service\nmetadata: {{name: a, {metadata}}}\n")
    kustomize(shop, "a.yaml")
    shop.config["entrypoints"] = [{"kustomize": ".", "namespace": "shop"}]
    assert [reason for reason, _ in list_problems(shop)] == ["EntryPointEscaped"]


def test_every_applied_object_opts_out_of_substitution() -> None:
    kinds = set()
    for path in EXAMPLE.glob("rendered/*/*/*/**/*.yaml"):
        for value in yaml.load_all(path.read_bytes(), yaml.CSafeLoader):
            if value["kind"] != "Kustomization":
                kinds.add(value["kind"])
                assert (
                    value["metadata"]["annotations"]["kustomize.toolkit.fluxcd.io/substitute"] == "disabled"
                )
    assert kinds == {"PreparedRevision", "PreparedActorTemplate", "PreparedSkill"}


@pytest.mark.parametrize("engine", ["kagent", "claude", "codex"])
@pytest.mark.parametrize(
    ("target", "name", "value"),
    [("ateapi/v1", "City", "Zürich"), ("ateapi/v1", "The City", "Bern"), ("kagent/v1", "City", "Bern\n")],
)
def test_unsendable_header_is_an_error(shop: Shop, engine: str, target: str, name: str, value: str) -> None:
    shop.config["target"] = target
    shop.harness[engine] = shop.harness.pop("kagent")
    shop.model |= {"provider": "Anthropic"} if engine == "claude" else {"openAI": {"apiFormat": "responses"}}
    shop.model["defaultHeaders"] = {name: value}
    shop.add("ConfigMap", "place", city=value)
    source = {"type": "ConfigMap", "name": "place", "key": "city"}
    shop.server["headersFrom"] = [{"name": name, "valueFrom": source}]
    errors = shop.run("render", "-o", "json").errors
    assert sorted((error["reason"], error["object"]["kind"]) for error in errors) == [
        ("CapabilityUnsupported", "ModelConfig"),
        ("CapabilityUnsupported", "RemoteMCPServer"),
    ]


def test_unsendable_header_on_kagent_0() -> None:
    tool = "{mcpServer: {kind: RemoteMCPServer, name: server}, headersFrom: [{name: a b, value: c}]}"
    spec = f"{{declarative: {{modelConfig: model, systemMessage: Help., tools: [{tool}]}}}}"
    manifests = documents(
        format_manifest("kagent.dev/v1alpha2", "Agent", "a", spec),
        model('{defaultHeaders: {A: "b\\n", B: c}}'),
        server("{headersFrom: [{name: A, valueFrom: {type: ConfigMap, name: a, key: b}}]}"),
        '{apiVersion: v1, kind: ConfigMap, metadata: {namespace: team, name: a}, data: {a: b, b: "c\\n"}}',
    )
    (agent,) = compile_v0_agents(manifests)
    assert reasons_and_fields(list(agent.diagnostics)) == [
        ("CapabilityUnsupported", "spec.declarative.tools[0].headersFrom[0]"),
        ("CapabilityUnsupported", "spec.defaultHeaders.A"),
        ("CapabilityUnsupported", "spec.headersFrom[0]"),
    ]


@pytest.mark.server
def test_reference_to_a_renamed_secret(shop: Shop) -> None:
    expected = [
        ("SecretRenamed", "spec.apiKeySecret"),
        ("SecretRenamed", "spec.headersFrom[0].valueFrom.name"),
    ]
    shop.server["headersFrom"] = [
        {"name": "Key", "valueFrom": {"type": "Secret", "name": "llm", "key": "key"}}
    ]
    generator = {"name": "llm", "namespace": "shop", "literals": ["key=none"]}
    kustomize(shop, secretGenerator=[generator])
    assert list_problems(shop) == expected
    for harmless in ({"options": {"disableNameSuffixHash": True}}, {"namespace": "web"}, {"name": "llm-old"}):
        kustomize(shop, secretGenerator=[{**generator, **harmless}])
        assert list_problems(shop) == []
    shop.add("ExternalSecret", "llm", "external-secrets.io/v1")
    kustomize(shop, namePrefix="prod-")
    assert set(expected) <= set(list_problems(shop))


@pytest.mark.parametrize("target", ["kagent/v0", "kagent/v1"])
@pytest.mark.parametrize(
    ("namespaces", "reported"),
    [(["ai"], set()), (["ai", "ai", "kagent"], {"ai"}), (["ai", "ops", "ops"], {"ai"})],
)
def test_chart_is_assumed_in_one_namespace(
    shop: Shop, target: str, namespaces: list[str], reported: set[str]
) -> None:
    shop.config["target"] = target
    shop.objects.clear()
    for index, namespace in enumerate(namespaces):
        if target == "kagent/v0":
            declarative = {"modelConfig": "default-model-config", "systemMessage": "Help."}
            shop.add("Agent", f"a{index}", "kagent.dev/v1alpha2", declarative=declarative)
        else:
            inline = {"modelConfig": {"name": "default-model-config"}, "systemPrompt": "Help."}
            shop.add("Agent", f"a{index}", harnessRef={"name": "kagent-default"}, template={"inline": inline})
        shop.objects[f"Agent-a{index}"]["metadata"]["namespace"] = namespace
    errors = shop.run("render", "--strict", "-o", "json").errors
    assert {error["object"]["namespace"] for error in errors} == reported


def test_recorded_object_shows_where_the_chart_is(shop: Shop) -> None:
    shop.config["target"] = "kagent/v1"
    shop.inline["modelConfig"] = {"name": "default-model-config"}
    assert list_problems(shop) == []
    (shop.root / ".kagent/external").mkdir(parents=True)
    (shop.root / ".kagent/external/model.yaml").write_text(model("{model: gpt}", "default-model-config"))
    assert [reason for reason, _ in list_problems(shop)] == ["ModelConfigNotFound"]
