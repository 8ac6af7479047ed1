"""Tests for `render` and `check` with the target `ateapi/v1`."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.common.formats.yaml_reader import read_yaml
from tests.cli.team import (
    CONFIG,
    HARNESS,
    INPUTS,
    PAIR_DIRECTORY,
    edit,
    lock_spec,
    write_team,
)
from tests.running import run, tree

BEARER = INPUTS.replace("AWS_ACCESS_KEY_ID", "AWS_BEARER_TOKEN_BEDROCK")
NEW = CONFIG.replace("ate.dev/v1alpha1", "ateapi/v1")


def write_root(directory: Path, **texts: str) -> Path:
    """Write the test project for `ateapi/v1`. `texts` replaces files, keyed by name without `.yaml`."""
    write_team(directory)
    for name, text in {"kagent-render": NEW, "inputs": BEARER, **texts}.items():
        (directory / f"{name}.yaml").write_text(text)
    return directory


@pytest.fixture(scope="module")
def rendered(tmp_path_factory: pytest.TempPathFactory) -> Path:
    root = write_root(tmp_path_factory.mktemp("root"))
    done = run("render", "--offline", cwd=root)
    assert done.status == 0, done.err
    return root


@pytest.fixture
def root(rendered: Path, tmp_path: Path) -> Path:
    return Path(shutil.copytree(rendered, tmp_path / "root"))


def manifests(directory: Path) -> list[Any]:
    found = sorted((directory / PAIR_DIRECTORY / "actortemplates").glob("*.yaml"))
    return [read_yaml(path.read_bytes())[0].value["spec"] for path in found]


def test_manifests_use_placeholders_and_lock_has_bindings(
    rendered: Path,
) -> None:
    for manifest in manifests(rendered):
        env = {entry["name"]: entry.get("value") for entry in manifest["containers"][0]["env"]}
        assert env["AWS_BEARER_TOKEN_BEDROCK"] == "kagent-credential-injected"
        assert "aws" not in {*env.values()}
    for found in lock_spec(rendered)["credentials"]:
        assert found["bindings"] == [
            {
                "hostname": "bedrock-runtime.eu-central-1.amazonaws.com",
                "header": "authorization",
                "prefix": "Bearer ",
            }
        ]


SHARED_HEADER = """\
apiVersion: kagent.dev/v1alpha2
kind: ModelConfig
metadata: {namespace: team, name: aws}
spec:
  provider: Anthropic
  model: m
  apiKeySecret: proxy
  apiKeySecretKey: token
  anthropic: {baseUrl: "https://a.example.com"}
---
apiVersion: kagent.dev/v1alpha2
kind: RemoteMCPServer
metadata: {namespace: team, name: a}
spec:
  description: d
  url: https://a.example.com/mcp
  headersFrom:
  - name: X-API-Key
    valueFrom: {type: Secret, name: proxy, key: token}
---
"""


def test_lock_lists_shared_header_for_each_variable(tmp_path: Path) -> None:
    of_server = SHARED_HEADER.partition("---\n")[2]
    elsewhere = of_server.replace("name: a}", "name: b}").replace("a.example", "b.example")
    rest = BEARER.partition("---\n")[2]
    root = write_root(tmp_path / "root", inputs=f"{SHARED_HEADER}{elsewhere}{rest}")
    for name in ("a", "b"):
        tool = f"  - mcp: {{server: {{kind: RemoteMCPServer, name: {name}}}, tools: [{name}]}}\n"
        edit(root / "lead.yaml", "  harnesses:", f"{tool}  harnesses:")
    assert run("render", "--offline", cwd=root).status == 0
    hosts = {
        found["env"][:17]: [header["hostname"] for header in found["bindings"] if "prefix" not in header]
        for found in lock_spec(root)["credentials"]
        if not found["boundary"]
    }
    both = ["a.example.com", "b.example.com"]
    assert hosts == {"ANTHROPIC_API_KEY": both[:1], "KAGENT_CREDENTIAL": both}


def test_lock_has_one_rule_per_origin(rendered: Path) -> None:
    for egress in lock_spec(rendered)["egress"]:
        rules = [
            f"{scheme}://{rule['hostnames'][0]}:{rule['ports']['numbers'][0]}"
            for found in egress["rules"]
            for scheme, rule in found.items()
        ]
        assert rules == egress["origins"]
        bound = [rule for rule in egress["rules"] if "effects" in next(iter(rule.values()))]
        assert [rule["https"]["effects"]["replaceHeaders"] for rule in bound] == [
            [
                {
                    "header": "authorization",
                    "prefix": "Bearer ",
                    "credentialUri": "ate-secret://k8s.io/default/team/aws/AWS_BEARER_TOKEN_BEDROCK",
                }
            ]
        ]


def test_render_is_idempotent(root: Path) -> None:
    assert run("check", "--frozen", cwd=root).status == 0
    before = tree(root)
    assert run("render", "--offline", cwd=root).status == 0
    assert tree(root) == before


def test_ignores_pause_image(root: Path) -> None:
    (line,) = [line for line in NEW.splitlines(keepends=True) if "pauseImage" in line]
    edit(root / "kagent-render.yaml", line, "")
    assert run("check", "--frozen", cwd=root).status == 0
    assert "spec.substrate.pauseImage" not in {found.get("key") for found in lock_spec(root)["inputs"]}


def test_ignores_protection(root: Path) -> None:
    edit(root / "kagent-render.yaml", "protect: true", "protect: false")
    assert run("check", "--frozen", cwd=root).status == 0


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("kagent-credential-injected", "a-real-key"),
        ("binding-path: critic", "binding-path: other"),
        ("port: 8081", "port: 1"),
    ],
)
def test_detects_edited_manifest(root: Path, old: str, new: str) -> None:
    (path,) = (root / PAIR_DIRECTORY / "actortemplates").glob("*critic*")
    path.write_text(path.read_text().replace(old, new, 1))
    done = run("check", "--frozen", "-o", "json", cwd=root)
    assert [diagnostic["reason"] for diagnostic in done.errors] == ["OutputDrift"]


AWS = ("CredentialUnsupported", "ModelConfig/aws", "spec.apiKeySecret")


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        ({"inputs": INPUTS}, [AWS]),
        (
            {"kagent-render": NEW.replace("s3://snapshots/team", "snapshots")},
            [("ConfigInvalid", "RenderConfig/None", "spec.substrate.snapshotLocation")],
        ),
        (
            {
                "kagent-render": NEW
                + "  tools: {url: 'https://Kagent-Controller.kagent.svc.cluster.local:8084'}\n"
            },
            [("ConfigInvalid", "RenderConfig/None", "spec.tools.url")],
        ),
        (
            {"harness": HARNESS.replace("runtime@", "\N{EM SPACE}@")},
            [("InvalidSpec", "Harness/runtime", "spec.workload.image")],
        ),
        (
            {"kagent-render": NEW + "  tools: {url: 'https://10.0.0.1:8085'}\n"},
            [("ConfigInvalid", "RenderConfig/None", "spec.tools.url")],
        ),
        (
            {
                "harness": HARNESS.replace(
                    "spec:\n",
                    "spec:\n  substrate: {workerPoolRef: {name: p}, snapshotPolicy: {location: s}}\n",
                )
            },
            [("InvalidSpec", "Harness/runtime", "spec.substrate.snapshotPolicy.location")],
        ),
        (
            {"harness": HARNESS.replace("LEVEL", "SSL_CERT_FILE")},
            [("ReservedEnvName", "Harness/runtime", "spec.env[0].name")],
        ),
        (
            {"harness": HARNESS.replace("LEVEL", "SSL_CERT_DIR")},
            [("ReservedEnvName", "Harness/runtime", "spec.env[0].name")],
        ),
        (
            {"harness": HARNESS.replace("value: info", "credentialRef: {name: any, key: token}")},
            [("CredentialUnsupported", "Harness/runtime", "spec.env[0].credentialRef")],
        ),
        (
            {"inputs": BEARER.replace("https://search.example.com", "http://192.0.2.7")},
            [("EgressUnsupported", "RemoteMCPServer/search", "spec.url")],
        ),
    ],
)
def test_rejects_unsupported_configuration(
    texts: dict[str, str], expected: list[tuple[str, str, str]], tmp_path: Path
) -> None:
    done = run("check", "--offline", "-o", "json", cwd=write_root(tmp_path / "root", **texts))
    found = {
        (
            diagnostic["reason"],
            f"{diagnostic['object']['kind']}/{diagnostic['object']['name']}",
            diagnostic["field"],
        )
        for diagnostic in done.errors
        if diagnostic["severity"] == "error" and diagnostic["object"] is not None
    }
    assert found == set(expected)
    assert done.status == (2 if expected[0][0] == "ConfigInvalid" else 1)


@pytest.mark.parametrize("name", ["SSL_CERT_FILE", "SSL_CERT_DIR"])
def test_v1alpha1_allows_variables_reserved_by_v1(name: str, tmp_path: Path) -> None:
    texts = {"kagent-render": CONFIG, "harness": HARNESS.replace("LEVEL", name)}
    done = run("render", "--offline", cwd=write_root(tmp_path / "root", **texts))
    assert done.status == 0, done.err


@pytest.mark.parametrize("target", ["ateapi/v0.4", "ateapi/v0.4.0-alpha1"])
def test_removed_target_names_its_replacement(root: Path, target: str) -> None:
    edit(root / "kagent-render.yaml", "ateapi/v1", target)
    done = run("check", "-o", "json", cwd=root)
    assert done.status == 2
    assert [(error["reason"], error["field"]) for error in done.errors] == [("ConfigInvalid", "spec.target")]
    assert "`ateapi/v1`" in done.errors[0]["message"]


def with_substrate(directory: Path, *lines: str, config: str = NEW) -> Path:
    """Write the test project with additional lines in `spec.substrate`."""
    added = "".join(f"    {line}\n" for line in lines)
    return write_root(
        directory, **{"kagent-render": config.replace("  substrate:\n", f"  substrate:\n{added}")}
    )


def test_defaults_to_one_cpu_and_the_pool_in_the_agents_namespace(rendered: Path) -> None:
    manifest = manifests(rendered)[0]
    assert manifest["resources"] == {"limits": {"cpuMillicores": "1000", "memoryBytes": "1073741824"}}
    assert manifest["workerSelector"]["matchLabels"]["kagent.dev/worker-pool-namespace"] == "team"


@pytest.mark.parametrize(("cpu", "millicores"), [("250m", "250"), ("2", "2000"), ("0.5", "500")])
def test_substrate_settings_reach_the_template(tmp_path: Path, cpu: str, millicores: str) -> None:
    settings = f"resources: {{cpu: {cpu}, memory: 1.5Gi}}", "workerPoolNamespace: pools", "previewGates: []"
    root = with_substrate(tmp_path / "root", *settings)
    assert run("render", "--offline", cwd=root).status == 0
    manifest = manifests(root)[0]
    assert manifest["resources"] == {"limits": {"cpuMillicores": millicores, "memoryBytes": "1610612736"}}
    assert manifest["workerSelector"]["matchLabels"]["kagent.dev/worker-pool-namespace"] == "pools"
    assert "storageLocation" not in manifest["snapshotConfig"]


@pytest.mark.parametrize(
    "limit", ["cpu: 0", "cpu: 1000", "cpu: true", "cpu: 1Gi", "memory: 512m", "memory: 0Gi"]
)
def test_rejects_invalid_limit(tmp_path: Path, limit: str) -> None:
    done = run("check", "-o", "json", cwd=with_substrate(tmp_path / "root", f"resources: {{{limit}}}"))
    field = f"spec.substrate.resources.{limit.partition(':')[0]}"
    assert [(error["reason"], error["field"]) for error in done.errors] == [("ConfigInvalid", field)]


def test_rejects_limits_on_a_target_that_would_ignore_them(tmp_path: Path) -> None:
    done = run(
        "check", "-o", "json", cwd=with_substrate(tmp_path / "root", "resources: {cpu: 2}", config=CONFIG)
    )
    assert [error["field"] for error in done.errors] == ["spec.substrate.resources"]


@pytest.mark.parametrize(
    ("address", "suggestion"),
    [
        ("http://search:8080", "search.team.svc.cluster.local"),
        ("http://search.tools:8080", "search.tools.svc.cluster.local"),
        ("https://search.tools.svc", "search.tools.svc.cluster.local"),
        ("http://search.tools.svc.cluster.local", None),
        ("https://search.dev", None),
        ("http://localhost:8080", "--mcp"),
    ],
)
def test_warns_about_short_service_names(tmp_path: Path, address: str, suggestion: str | None) -> None:
    root = write_root(tmp_path / "root", inputs=BEARER.replace("https://search.example.com", address))
    done = run("render", "--offline", cwd=root)
    assert done.status == 0
    assert suggestion in done.err if suggestion else "EgressUnsupported" not in done.err


def test_in_cluster_server_gets_its_full_name(tmp_path: Path) -> None:
    server = "apiVersion: kagent.dev/v1alpha1\nkind: MCPServer\n"
    server += "metadata: {namespace: team, name: files}\nspec: {deployment: {port: 3000}}\n"
    root = write_root(tmp_path / "root", server=server)
    tool = "  - mcp: {server: {kind: MCPServer, name: files}, tools: [read]}\n"
    edit(root / "lead.yaml", "  harnesses:", f"{tool}  harnesses:")
    assert run("render", "--offline", cwd=root).status == 0
    assert "http://files.team.svc.cluster.local:3000" in lock_spec(root)["egress"][0]["origins"]
    assert "http://files.team.svc.cluster.local:3000/mcp" in str(manifests(root))


@pytest.mark.parametrize(("snapshots", "fidelity"), [("memory", "MEMORY"), ("files", "VOLUMES")])
def test_snapshots_and_probe_timeout_can_be_set(root: Path, snapshots: str, fidelity: str) -> None:
    config = yaml.safe_load(NEW)
    config["spec"]["substrate"] |= {"snapshots": snapshots, "probeTimeoutSeconds": 90}
    (root / "kagent-render.yaml").write_text(yaml.safe_dump(config))
    assert run("render", "--offline", cwd=root).status == 0
    manifest = manifests(root)[0]
    assert manifest["snapshotConfig"]["preferredFidelity"] == f"SNAPSHOT_FIDELITY_{fidelity}"
    assert manifest["containers"][0]["wakeupProbe"]["timeoutSeconds"] == 90


@pytest.mark.parametrize(
    ("model", "tools", "field"),
    [
        ("openAI: {baseUrl: 'https://llm.ai.svc.cluster.local'}", "", "spec.openAI.baseUrl"),
        ("tls: {disableVerify: true}", "", "spec.tls.disableVerify"),
        ("", "tools: {url: 'https://apply.kagent.svc.cluster.local'}", "spec.tools.url"),
    ],
)
def test_host_that_the_gateway_cannot_verify_gets_a_warning(
    tmp_path: Path, model: str, tools: str, field: str
) -> None:
    assert run("init", cwd=tmp_path).status == 0
    for name, line in ("agents/assistant.yaml", model), ("kagent-render.yaml", tools):
        with (tmp_path / name).open("a") as file:
            file.write(f"  {line}\n")
    done = run("render", "--offline", cwd=tmp_path)
    assert (done.status, "warning[EgressUnsupported]" in done.err, field in done.err) == (0, True, True)
