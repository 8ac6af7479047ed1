"""Test `migrate` on plain manifests."""

from __future__ import annotations

import errno
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from syrupy.assertion import SnapshotAssertion

from kagent_local.conformance.model import scripted_model
from tests.render.migrate.samples import (
    CONFIG,
    MODEL,
    SERVER,
    agent,
    manifest,
    migrate,
    project,
    refuse,
    specs,
    tool,
    write,
)
from tests.running import run, tree
from tests.tokens import fake_token

_PINNED_POD = {"image": f"registry.example.com/own@sha256:{'a' * 64}", "cmd": "/serve"}
_COMMENTED = """\
# 1 above the file
apiVersion: kagent.dev/v1alpha2
kind: Agent
metadata: {name: &name clerk, namespace: shop, labels: {app: *name}}
spec:
  type: Declarative # 2 beside a dropped field
  description: >-
    Answers questions
    about orders.
  declarative:
    # 3 above the model
    modelConfig: "model" # 4 beside the model
    promptTemplate: {}
    systemMessage: |+ # 5 beside the prompt
      # A heading, not a comment
      You are {{ .AgentName }}, not .AgentName.

    # 6 above the tools
    tools:
      # 7 above a tool
      - type: McpServer
        mcpServer:
          kind: RemoteMCPServer
          name: orders
          toolNames:
            - find # 8 beside a name
            - refund
          requireApproval: [refund]
    deployment:
      env: [{name: VERBOSE, value: "on"}]
# 9 at the end
--- # 10 beside a separator
apiVersion:   v1
kind:   Namespace
metadata: {  name: shop  }
"""


@pytest.mark.parametrize("newline", ["\n", "\r\n"], ids=["LF", "CRLF"])
def test_keeps_comments_and_other_documents(
    tmp_path: Path, newline: str, snapshot: SnapshotAssertion
) -> None:
    path = project(tmp_path, _COMMENTED.replace("\n", newline)) / "agents.yaml"
    path.chmod(0o640)
    migrate(tmp_path)
    assert path.read_bytes().decode() == path.read_text().replace("\n", newline)
    assert path.read_text() == snapshot
    assert path.stat().st_mode & 0o777 == 0o640
    before = tree(tmp_path)
    assert "nothing to migrate" in migrate(tmp_path).err
    assert tree(tmp_path) == before


def test_disabled_passthrough_is_left_out(tmp_path: Path) -> None:
    spec = specs(MODEL)["ModelConfig/model"]
    model = manifest("ModelConfig", "model", spec | {"apiKeyPassthrough": False})
    migrate(write(project(tmp_path, agent()), {"shared.yaml": model}))
    assert specs((tmp_path / "shared.yaml").read_text())["ModelConfig/model"] == spec


def test_keeps_directive_and_line_endings_of_each_document(tmp_path: Path) -> None:
    others = "%YAML 1.1\n---\napiVersion: v1\r\nkind: Namespace\nmetadata: {name: shop}\n"
    migrate(project(tmp_path, others + agent() + agent("second").replace("\n", "\r\n")))
    text = (tmp_path / "agents.yaml").read_bytes().decode()
    assert text.startswith(others)
    assert "name: clerk\n" in text
    assert "name: second\r\n" in text


def test_key_overrides_a_yaml_merge(tmp_path: Path) -> None:
    tools = """\
    tools:
    - mcpServer: &orders {kind: RemoteMCPServer, name: orders, toolNames: [find]}
    - mcpServer:
        <<: *orders # the same server
        toolNames: [refund]
"""
    migrate(project(tmp_path, agent() + tools))
    bindings = specs((tmp_path / "agents.yaml").read_text())["Agent/clerk"]["template"]["inline"]["tools"]
    assert [binding["mcp"]["tools"] for binding in bindings] == [["find"], ["refund"]]


@pytest.mark.parametrize("is_list", [False, True])
def test_json_manifest_stays_json(tmp_path: Path, is_list: bool) -> None:
    prompt = "# Rôle\nLook up orders."
    item = yaml.safe_load(agent(systemMessage=prompt))
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": [item]} if is_list else item, indent="\t")
    migrate(write(project(tmp_path, ""), {"a.json": text}))
    converted, harness = json.loads((tmp_path / "a.json").read_text())["items"]
    assert (converted["spec"]["template"]["inline"]["systemPrompt"], harness["kind"]) == (prompt, "Harness")


def test_copies_of_an_agent_in_several_entry_points_stay_identical(tmp_path: Path) -> None:
    project(tmp_path, "")
    for cluster, names in {"east": "abc", "west": "dcb", "north": "ed"}.items():
        files = {
            "agents.yaml": "".join(map(agent, names)),
            "kustomization.yaml": "resources: [agents.yaml]\n",
        }
        write(tmp_path / cluster, files)
    migrate(tmp_path)
    assert sorted(path.parent.name for path in tmp_path.rglob("revision.lock.yaml")) == list("abcde")


def test_byo_agent_needs_a_command(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    byo = {"type": "BYO", "byo": {"deployment": {"image": _PINNED_POD["image"]}}}
    assert refuse(project(tmp_path, manifest("Agent", "own", byo)), "--allow-lossy") == snapshot


def test_comment_at_the_very_end_does_not_change_the_prompt(tmp_path: Path) -> None:
    migrate(project(tmp_path, agent().replace("Look up orders.\n", "|\n      Help.\n# end")))
    assert "systemPrompt: |\n        Help.\n# end\n" in (tmp_path / "agents.yaml").read_text()


def test_dry_run_prints_the_patch_that_would_be_applied(tmp_path: Path) -> None:
    preview, real = (project(tmp_path / name, agent().rstrip()) for name in ("preview", "real"))
    result = run("migrate", "--allow-lossy", "--dry-run", cwd=preview)
    assert (result.status, tree(preview)) == (0, tree(real))
    subprocess.run(["git", "apply"], input=result.out.encode(), cwd=preview, check=True)
    run("migrate", "--allow-lossy", cwd=real)
    assert tree(preview) == tree(real)


def test_dry_run_hides_credentials(tmp_path: Path) -> None:
    token = fake_token("", 32)
    secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: llm}\nstringData: {token: hunter2}\n"
    project(tmp_path, secret + agent(deployment={"env": [{"name": "API_TOKEN", "value": token}]}))
    diff = run("migrate", "--allow-lossy", "--dry-run", cwd=tmp_path).out
    assert [text in diff for text in ("API_TOKEN", token, "hunter2")] == [True, False, False]


def test_losses_and_widening_need_consent(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    parent = agent(
        spec={
            "iconUrl": "https://example.com/a.png",
            "sandbox": {"network": {"allowedDomains": ["a.example"]}},
        },
        tools=[
            {"agent": {"name": "helper"}},
            {"agent": {"name": "far", "namespace": "other"}},
            tool(allowedHeaders=["x-user"], requireApproval=["refund"]),
        ],
        deployment={"replicas": 0, "env": [{"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "a"}}}]},
        memory={"modelConfig": "model"},
        context={"compaction": {}},
    )
    project(tmp_path, parent + agent("helper"))
    write(tmp_path, {"shared.yaml": MODEL + "  tls: {caCertSecretRef: ca, caCertSecretKey: crt}\n" + SERVER})
    assert refuse(tmp_path) == snapshot
    migrate(tmp_path)
    assert (tmp_path / "agents.yaml").read_text() == snapshot


def test_shell_of_the_stock_runtime_needs_consent(tmp_path: Path) -> None:
    assert "shell and file tools" in refuse(project(tmp_path, agent()))


@pytest.mark.parametrize(
    ("agents", "field"),
    [
        (agent(deployment={"env": [{"name": "URL", "value": "$(HOST)/v1"}]}), "deployment.env[0]"),
        (
            agent(tools=[{"agent": {"name": "helper"}}])
            + agent("helper", deployment={"env": [{"name": "TIER", "value": "prod"}]}),
            "deployment.env",
        ),
    ],
    ids=["variable-reference", "setting-of-a-child"],
)
def test_other_targets_need_consent_only_for_losses(tmp_path: Path, agents: str, field: str) -> None:
    config = CONFIG.replace("kagent/v1", f"ateapi/v1\n  images:\n    kagent: {_PINNED_POD['image']}")
    write(project(tmp_path, agents), {"kagent-render.yaml": config})
    assert f"spec.declarative.{field}" in refuse(tmp_path).partition("warning[MigrationLossy]")[2]
    plain = agent() + agent("second", runtime="python") + agent("third", runtime="go")
    result = run("migrate", cwd=write(tmp_path, {"agents.yaml": plain}))
    assert result.status == 0
    assert "spec.declarative.runtime" in result.err


def test_comments_follow_tools_into_separate_bindings(tmp_path: Path) -> None:
    text = agent(tools=[tool(toolNames=["refund", "find"], requireApproval=["refund"])])
    migrate(project(tmp_path, text.replace("refund", "refund # risky", 1).replace("find", "find # safe")))
    lines = set(map(str.strip, (tmp_path / "agents.yaml").read_text().splitlines()))
    assert {"- refund # risky", "- find # safe"} <= lines


def test_folded_prompt_keeps_its_lines(tmp_path: Path) -> None:
    prompt = ">\n      You are {{ .AgentName }}.\n      Be brief."
    migrate(project(tmp_path, agent(promptTemplate={}).replace("Look up orders.", prompt)))
    assert "{{ .AgentTemplateName }}.\n        Be brief.\n" in (tmp_path / "agents.yaml").read_text()


def test_every_kind_of_server_becomes_a_remote_server(tmp_path: Path) -> None:
    headers = [{"name": "X-Team", "value": "shop"}]
    tools = [tool("local", "MCPServer"), tool("search", "Service"), {**tool(), "headersFrom": headers}]
    servers = manifest("MCPServer", "local", {"deployment": {"port": 81}}, "kagent.dev/v1alpha1")
    servers += manifest(
        "Service", "search", {"ports": [{"port": 1}, {"port": 82, "appProtocol": "mcp"}]}, "v1"
    )
    migrate(project(tmp_path, agent(tools=tools) + agent("second", tools=tools) + servers))
    found = specs((tmp_path / "agents.yaml").read_text())
    assert {name: spec["url"] for name, spec in found.items() if "url" in spec} == {
        "RemoteMCPServer/local": "http://local.shop.svc.cluster.local:81/mcp",
        "RemoteMCPServer/search": "http://search.shop.svc.cluster.local:82/mcp",
        "RemoteMCPServer/orders-clerk": "http://orders.shop.svc.cluster.local:80/mcp",
    }
    assert found["RemoteMCPServer/orders-clerk"]["headersFrom"] == headers
    assert found["Agent/second"]["template"]["inline"]["tools"][2]["mcp"]["server"]["name"] == "orders-clerk"


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"modelConfig": None}, "ModelConfigNotFound"),
        ({"spec": {"type": "BYO", "byo": {"deployment": _PINNED_POD}}}, "MigrationBlocked"),
        ({"tools": "all"}, "MigrationBlocked"),
        ({"tools": [None]}, "MigrationBlocked"),
        ({"tools": [{"type": "Agent"}]}, "MigrationBlocked"),
        ({"tools": [{"agent": {"name": "bad"}}]}, "CycleDetected"),
        ({"tools": [{"agent": {"name": "clerk", "kind": "SandboxAgent"}}]}, "MigrationBlocked"),
        ({"systemMessageFrom": {"type": "Secret"}}, "MigrationBlocked"),
        ({"systemMessage": "{{ .SkillNames }}", "promptTemplate": {}}, "PromptRenderFailed"),
        ({"spec": {"skills": {"refs": ["registry.example.com/a:1"]}}}, "MigrationBlocked"),
    ],
)
def test_one_bad_agent_prevents_all_writes(tmp_path: Path, fields: dict[str, Any], reason: str) -> None:
    errors = refuse(project(tmp_path, agent() + agent("bad", **fields)), "--allow-lossy")
    assert "in Agent/bad" in errors.partition(f"error[{reason}]")[2]


def test_names_the_agents_and_the_missing_settings(tmp_path: Path, snapshot: SnapshotAssertion) -> None:
    config = CONFIG.partition("kagent/v1")[0] + "ateapi/v1\n"
    assert (
        refuse(write(project(tmp_path, agent() + agent("helper")), {"kagent-render.yaml": config}))
        == snapshot
    )


def test_keep_going_leaves_the_model_of_an_unconverted_agent(tmp_path: Path) -> None:
    bad = agent(
        "bad", systemMessage="{{ .SkillNames }}", promptTemplate={}, tools=[{"agent": {"name": "clerk"}}]
    )
    write(project(tmp_path, agent()), {"bad.yaml": bad})
    result = run("migrate", "--allow-lossy", "--keep-going", cwd=tmp_path)
    assert (result.status, "bad.yaml (PromptRenderFailed)" in result.err) == (1, True)
    assert (tmp_path / "bad.yaml").read_text() == bad
    assert MODEL in (tmp_path / "shared.yaml").read_text()
    assert [pair["template"] for pair in run("render", "-o", "json", cwd=tmp_path).json["agents"]] == [
        "clerk",
        "bad",
    ]
    migrate(write(tmp_path, {"bad.yaml": bad.replace("SkillNames", "ToolNames")}))
    assert len(list(tmp_path.rglob("revision.lock.yaml"))) == 2


def test_converts_a_list_from_kubectl(tmp_path: Path) -> None:
    item = {**yaml.safe_load(agent()), "status": {"observedGeneration": 1}}
    item["metadata"]["resourceVersion"] = "7"
    migrate(project(tmp_path, yaml.safe_dump({"apiVersion": "v1", "kind": "List", "items": [item]})))
    assert "resourceVersion" not in (tmp_path / "agents.yaml").read_text()
    assert (tmp_path / "rendered/shop/kagent/clerk/revision.lock.yaml").exists()


def test_failed_write_restores_earlier_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    before, rename = tree(project(tmp_path, agent())), Path.replace

    def fail_second(source: Path, target: Path) -> Path:
        if target.name == "shared.yaml":
            raise OSError(errno.EIO, "Input/output error")
        return rename(source, target)

    monkeypatch.setattr(Path, "replace", fail_second)
    assert (run("migrate", "--allow-lossy", cwd=tmp_path).status, tree(tmp_path)) == (2, before)


@pytest.mark.process
def test_killed_migration_says_how_to_recover(tmp_path: Path) -> None:
    before = tree(project(tmp_path, agent()))
    kill_at_second_rename = """
import os, sys
from kagent_render.cli.migrate import command
def kill(event, args):
    if event == "os.rename" and str(args[1]).endswith("shared.yaml"):
        os.kill(os.getpid(), 9)
sys.addaudithook(kill)
command(["--allow-lossy"])
"""
    assert subprocess.run([sys.executable, "-c", kill_at_second_rename], cwd=tmp_path).returncode == -9
    assert "harnessRef" in (tmp_path / "agents.yaml").read_text()
    result = run("migrate", "--allow-lossy", cwd=tmp_path)
    assert (result.status, "kagent-migrate-recovery.txt" in result.err) == (2, True)
    subprocess.run(["sh", "-e", "kagent-migrate-recovery.txt"], cwd=tmp_path, check=True)
    assert tree(tmp_path) == before
    migrate(tmp_path)


@pytest.mark.process
def test_migrated_agent_answers(tmp_path: Path) -> None:
    root = write(tmp_path / "repo", {"agents.yaml": agent(), ".kagent/external/model.yaml": MODEL})
    assert run("init", cwd=root).status == 0
    migrate(root)
    with scripted_model(lambda request: f"I was told: {request.system}") as model:
        command = [sys.executable, "-m", "kagent_apply.cli.main", "run", "--base-url", model.url, "-m", "Hi"]
        env = {**os.environ, "XDG_STATE_HOME": str(tmp_path / "state")}
        result = subprocess.run(command, cwd=root, env=env, capture_output=True, text=True, timeout=180)
    assert "I was told: Look up orders." in result.stdout, result.stderr


def test_shell_can_be_accepted_without_other_losses(tmp_path: Path) -> None:
    project(tmp_path, agent() + agent("other", deployment={"serviceAccountName": "admin"}))
    messages = refuse(tmp_path, "--allow-shell")
    assert ("serviceAccountName" in messages, "shell and file tools" in messages) == (True, False)
    project(tmp_path, agent() + agent("other"))
    assert refuse(tmp_path).count("shell and file tools") == 1
    assert run("migrate", "--allow-shell", cwd=tmp_path).status == 0


@pytest.mark.parametrize(
    "installation",
    [
        "{kind: HelmRelease, spec: {chart: {spec: {chart: kagent, version: 0.9.11}}}}",
        "{kind: OCIRepository, spec: {url: 'oci://ghcr.io/kagent-dev/helm/kagent', ref: {tag: 0.9.11}}}",
        "{kind: Application, spec: {sources: [{chart: kagent, targetRevision: 0.9.11}]}}",
        "{apiVersion: v2, name: platform, dependencies: [{name: kagent, version: 0.9.11}]}",
    ],
)
def test_names_the_installed_version(tmp_path: Path, installation: str) -> None:
    write(project(tmp_path, agent()), {"install.yaml": installation})
    assert "cannot read the converted manifests, and this repository installs kagent 0.9.11" in refuse(
        tmp_path
    )


def test_names_what_stops_matching(tmp_path: Path) -> None:
    affected = {
        "admission.yaml": "spec: {matchConstraints: {resourceRules: [{apiGroups: [kagent.dev]}]}}",
        "kyverno.yaml": "match: {resources: {kinds: [kagent.dev/v1alpha2/Agent]}}",
        "expression.yaml": "expression: has(object.spec.declarative.tools)",
        "binding.yaml": "subjects:\n- kind: ServiceAccount\n  name: clerk\n",
        "network.yaml": "podSelector: {matchLabels: {kagent: clerk}}",
        "chart/templates/role.yaml": "name: {{ .Release.Name }}\nrules:\n- apiGroups:\n  - 'kagent.dev'\n",
    }
    unaffected = {
        "updated.yaml": "rules: [{apiGroups: [kagent.dev, api.kagent.dev]}]",
        "other.yaml": "# kagent.dev\nurl: https://kagent.dev\nlabels: {kagent.dev/a: b, kagent: clerk-2}",
    }
    messages = refuse(write(project(tmp_path, agent()), affected | unaffected))
    assert {name for name in affected | unaffected if f"`{name}` refers" in messages} == set(affected)
