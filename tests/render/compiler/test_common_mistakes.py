"""Test that common mistakes are reported."""

from __future__ import annotations

import stat
import sys
from pathlib import Path

import pytest

from kagent_render.common.diagnostics.reasons import Reason
from tests.git_repositories import git
from tests.render.team import edit
from tests.running import run
from tests.support import REPOSITORY

AGENT = """\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata: {name: ops, namespace: team}
spec: {harness: {clusterName: c, location: l, projectId: p}}
---
apiVersion: v1
kind: Secret
metadata: {name: slack, namespace: team}
stringData: {token: never-shown}
---
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {name: triage, namespace: team}
spec:
  agentRef: ops
  image: "registry.example.com/triage@sha256:%s"
  env:
  - name: TOKEN
    valueFrom:
      secretKeyRef: {name: %s}
"""


@pytest.mark.parametrize(
    ("kind", "suggestion"),
    [("AgentTemplat", "AgentTemplate"), ("Harnes", "Harness"), ("ModelConfigs", "ModelConfig")],
)
def test_reports_misspelled_kind(team: Path, kind: str, suggestion: str) -> None:
    (team / "slip.yaml").write_text(
        f"apiVersion: kagent.dev/v1alpha2\nkind: {kind}\n"
        "metadata: {namespace: team, name: slip}\nspec: {}\n"
    )
    result = run("check", "-o", "json", cwd=team)
    [error] = result.errors
    assert (error["reason"], error["field"], error["source"]["line"]) == ("UnknownField", "kind", 2)
    assert f"`{suggestion}`" in error["hint"]


@pytest.mark.parametrize("version", ["api.kagent.dev/v1alpha3", "kagent.dev/v1alpha2"])
@pytest.mark.parametrize("kind", ["agent", "AGENT", "Agnet", "Agemt"])
def test_reports_misspelled_agent(team: Path, version: str, kind: str) -> None:
    (team / "slip.yaml").write_text(f"apiVersion: {version}\nkind: {kind}\nmetadata: {{name: slip}}\n")
    [error] = run("check", "-o", "json", cwd=team).errors
    assert (error["reason"], error["field"], error["source"]["line"]) == ("UnknownField", "kind", 2)
    assert "`Agent`" in error["hint"]


@pytest.mark.parametrize("kind", ["Agent", "ModelProviderConfig", "SandboxTemplate", "Memory", "x" * 100])
def test_unrelated_kinds_in_same_group_are_not_errors(team: Path, kind: str) -> None:
    (team / "other.yaml").write_text(
        f"apiVersion: kagent.dev/v1alpha2\nkind: {kind}\nmetadata: {{namespace: team, name: other}}\n"
    )
    assert run("check", cwd=team).status == 0


@pytest.mark.parametrize(
    ("keys", "warns"), [("{api-key: eA==}", True), ("{}", False), ("{token: eA==}", False)], ids=str
)
def test_warns_if_committed_secret_lacks_key(tmp_path: Path, keys: str, warns: bool) -> None:
    assert run("init", cwd=tmp_path).status == 0
    (tmp_path / "secret.yaml").write_text(
        "apiVersion: v1\nkind: Secret\nmetadata: {namespace: agent-team, name: model-credentials}\n"
        f"data: {keys}\n"
    )
    diagnostics = run("render", "-o", "json", cwd=tmp_path).json["diagnostics"]
    assert [error["reason"] for error in diagnostics].count("CredentialKeysUnknown") == warns


def test_reports_conflict_markers_in_manifest(team: Path) -> None:
    manifest = next(team.glob("rendered/team/*/lead/actortemplates/*.yaml"))
    manifest.write_text("<<<<<<< ours\n" + manifest.read_text() + "=======\n>>>>>>> theirs\n")
    [error] = run("check", "-o", "json", cwd=team).errors
    assert error["reason"] == "LockConflict"
    assert error["source"]["line"] == 1


def test_filename_option_accepts_only_stdin(team: Path) -> None:
    assert run("check", "-f", "lead.yaml", cwd=team).status == 2


@pytest.mark.parametrize(
    "field", ["name: {{ .Values.name }}", "name: a: b\n  prompt: I am {{ .AgentName }}."]
)
def test_invalid_template_is_repaired_or_excluded_alone(team: Path, field: str) -> None:
    (team / "shop/templates").mkdir(parents=True)
    template = f"apiVersion: kagent.dev/v1alpha2\nkind: AgentTemplate\nmetadata:\n  {field}\n"
    (team / "shop/templates/agent.yaml").write_text(template)
    [error] = run("check", "-o", "json", cwd=team).errors
    repair, _, exclusion = error["hint"].partition("; to skip the file")
    assert repair
    assert '- "!shop/templates/agent.yaml"' in exclusion
    edit(team / "kagent-render.yaml", "spec:\n", 'spec:\n  sources: ["!shop/templates/agent.yaml"]\n')
    assert run("check", cwd=team).status == 0


@pytest.mark.parametrize("arguments", [("-a",), ("lead.yaml",)], ids=["all", "a path"])
def test_hook_reads_temporary_index(team: Path, tmp_path: Path, arguments: tuple[str, ...]) -> None:
    git(team, "init", "-q", "-b", "main")
    git(team, "add", ".")
    git(team, "commit", "-qm", "rendered")
    hook = team / ".git/hooks/pre-commit"
    program = "from kagent_render.cli.main import main; main()"
    hook.write_text(
        f"#!/bin/sh\nexport PYTHONPATH='{REPOSITORY}' XDG_CACHE_HOME='{tmp_path}/cache'\n"
        f"exec '{sys.executable}' -c '{program}' check --staged --frozen\n"
    )
    hook.chmod(hook.stat().st_mode | stat.S_IXUSR)
    edit(team / "lead.yaml", "You lead.", "You decide.")
    with pytest.raises(AssertionError, match="LockStale"):
        git(team, "commit", "-qm", "stale", *arguments)
    assert git(team, "log", "--format=%s").split() == ["rendered"]


@pytest.mark.parametrize(
    ("reference", "warns"),
    [
        ("slack, key: token", False),
        ("slack, key: tokn", True),
        ("slack, key: tokn, optional: true", False),
        ("elsewhere, key: tokn", False),
    ],
)
def test_warns_if_committed_secret_lacks_plugin_key(tmp_path: Path, reference: str, warns: bool) -> None:
    (tmp_path / "kagent-render.yaml").write_text(
        'apiVersion: render.kagent.dev/v1alpha1\nkind: RenderConfig\nspec: {kubeVersion: "1.35"}\n'
    )
    (tmp_path / "agent.yaml").write_text(AGENT % ("a" * 64, reference))
    result = run("render", "--offline", "-o", "json", cwd=tmp_path)
    warnings = [
        item for item in result.json["diagnostics"] if item["reason"] == Reason.CREDENTIAL_KEYS_UNKNOWN
    ]
    assert [item["field"] for item in warnings] == ["spec.env[0].valueFrom.secretKeyRef.key"] * warns
    assert [item["source"]["line"] for item in warnings] == [20] * warns
    assert "never-shown" not in result.out + result.err


_PROMPT = "  systemPrompt: |"
_SERVER = "---\napiVersion: api.kagent.dev/v1alpha3\nkind: RemoteMCPServer\n"
_SERVER += "metadata: {namespace: agent-team, name: s}"
_TEMPLATE = "kind: AgentTemplate\nmetadata:\n"
_DEDICATED = _TEMPLATE + "  annotations: {render.kagent.dev/dedicated: writer}\n"


@pytest.mark.parametrize(
    ("old", "new", "reason", "shown"),
    [
        ("systemPrompt:", "systemMessage:", "UnknownField", "`systemPrompt`"),
        ("  provider:", "  apiKey: hunter2\n  provider:", "UnknownField", "in a Secret"),
        ("---\n# An AgentTemplate", "# An AgentTemplate", "YAMLInvalid", "`---`"),
        ("  provider:", "\tprovider:", "YAMLInvalid", "indent with spaces"),
        ("  provider: OpenAI", "  provider: Open: AI", "YAMLInvalid", "provider: Open: AI"),
        (
            _PROMPT,
            f"  tools: [{{mcp: {{server: {{kind: MCPServer, name: s}}}}}}]\n{_PROMPT}",
            "InvalidSpec",
            "s.agent-team",
        ),
        ("Say so", "{{ .AgentTemplateName }}", "FieldIgnored", "promptTemplate"),
        (
            "---\n# Create",
            f"{_SERVER}\nspec: {{description: d, url: 'http://localhost/mcp'}}\n---\n#",
            "EgressUnsupported",
            "--mcp s=",
        ),
        (
            _PROMPT,
            f"  skills: [{{name: s, source: {{git: {{url: 'git@h:p', commit: {'a' * 40}}}}}}}]\n{_PROMPT}",
            "InvalidSpec",
            "SSH",
        ),
        (_TEMPLATE, _DEDICATED, "InvalidSpec", "no `subAgent` named `writer`"),
    ],
)
def test_beginner_mistake_gets_a_useful_message(
    tmp_path: Path, old: str, new: str, reason: str, shown: str
) -> None:
    run("init", "--api-version", "api.kagent.dev/v1alpha3", cwd=tmp_path)
    edit(tmp_path / "agents/assistant.yaml", old, new)
    output = run("render", cwd=tmp_path).err
    assert (f"[{reason}]" in output, shown in output, "hunter2" in output) == (True, True, False), output


def test_dedicated_annotation_is_an_error_under_kagents_controller(tmp_path: Path) -> None:
    run("init", "--target", "kagent/v1", cwd=tmp_path)
    edit(tmp_path / "agents/assistant.yaml", _TEMPLATE, _DEDICATED)
    assert [error["reason"] for error in run("render", "-o", "json", cwd=tmp_path).errors] == [
        "CapabilityUnsupported"
    ]


@pytest.mark.parametrize(
    ("typed", "meant"), [("apply", "render"), ("validate", "check"), ("plan", "diff"), ("rendr", "render")]
)
def test_suggests_a_command(tmp_path: Path, typed: str, meant: str) -> None:
    assert f"Did you mean '{meant}'?" in run(typed, cwd=tmp_path).err
