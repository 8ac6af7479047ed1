"""Test which changes the review reports for each kind of manifest edit."""

from __future__ import annotations

from fnmatch import fnmatchcase

import pytest

from kagent_render.manifests.hub import KUBEAGENTS_GROUP
from kagent_render.review.changes import compare_facts
from kagent_render.review.facts import REDACTED
from tests.cli import platform, team
from tests.cli.review_repository import COMMIT, NEXT, skills
from tests.review.projects import Edit, apply_edits, changes_after, describe_changes, load_facts

LEAD, AGENT = team.PAIR, platform.AGENT
FILES = apply_edits(
    {**team.FILES, **platform.AGENT_FILES},
    ("kagent-render.yaml", "spec:\n", 'spec:\n  kubeVersion: "1.35"\n'),
    ("lead.yaml", "  tools:\n", f"{skills(COMMIT)}  tools:\n"),
    (
        "inputs.yaml",
        "  url: https://search.example.com/mcp\n",
        "  url: https://search.example.com/mcp\n  timeout: 30s\n"
        "  headersFrom:\n  - {name: X-Team, value: search}\n",
    ),
)
_SEARCH = "RemoteMCPServer search"
_SHARED = ("lead.yaml", team.DEDICATED, "")
_MCP = "  - mcp:\n      server: {kind: RemoteMCPServer, name: search}\n      tools: [find, open]\n"
_HELPER = "  - subAgent:\n      name: helper\n      description: Helps.\n      templateRef: {name: helper}\n"
_CONFIG = "kagent-render.yaml"

PAIR_EDITS: dict[str, tuple[Edit, list[str]]] = {
    "edit prompt": (("lead.yaml", "You lead.", "You decide."), ["neutral changed prompt"]),
    "edit included text": (
        ("inputs.yaml", "Be brief.", "Be long."),
        ["neutral changed prompt"],
    ),
    "edit unused text": (("inputs.yaml", "Nobody", "Somebody"), []),
    "add comment": (("lead.yaml", "  tools:\n", "  # why\n  tools:\n"), []),
    "edit description": (
        ("lead.yaml", "Leads.", "Leads us."),
        ["neutral changed description of the template"],
    ),
    "edit binding description": (
        ("lead.yaml", "Doubts.", "Doubts it."),
        ["neutral changed description critic of the binding"],
    ),
    "change label": (("lead.yaml", "tier: gold", "tier: lead"), ["neutral changed label tier"]),
    "add tool": (
        ("lead.yaml", "[find, open]", "[find, open, write]"),
        [f"widens added tool {_SEARCH}: write"],
    ),
    "remove tool": (("lead.yaml", "[find, open]", "[find]"), [f"narrows removed tool {_SEARCH}: open"]),
    "replace tool": (
        ("lead.yaml", "[find, open]", "[find, write]"),
        [f"narrows removed tool {_SEARCH}: open", f"widens added tool {_SEARCH}: write"],
    ),
    "remove server": (
        ("lead.yaml", _MCP, ""),
        [
            "narrows removed host https://search.example.com:443",
            f"narrows removed server {_SEARCH}",
            f"neutral removed description {_SEARCH}",
            f"narrows removed tool {_SEARCH}: find",
            f"narrows removed tool {_SEARCH}: open",
            f"neutral removed header {_SEARCH}: X-Team",
        ],
    ),
    "change server host": (
        ("inputs.yaml", "search.example.com", "other.example.com"),
        [
            "widens added host https://other.example.com:443",
            "narrows removed host https://search.example.com:443",
            f"widens changed server {_SEARCH}",
        ],
    ),
    "change server path": (("inputs.yaml", "com/mcp", "com/v2"), [f"widens changed server {_SEARCH}"]),
    "add URL query": (("inputs.yaml", "com/mcp", "com/mcp?all=1"), [f"widens changed server {_SEARCH}"]),
    "change header": (
        ("inputs.yaml", "value: search}", "value: all}"),
        [f"widens changed header {_SEARCH}: X-Team"],
    ),
    "remove header": (
        ("inputs.yaml", "  headersFrom:\n  - {name: X-Team, value: search}\n", ""),
        [f"widens removed header {_SEARCH}: X-Team"],
    ),
    "read header from Secret": (
        (
            "inputs.yaml",
            "  - {name: X-Team, value: search}\n",
            "  - {name: X-Team, valueFrom: {type: Secret, name: search, key: team}}\n",
        ),
        [
            "widens added credential KAGENT_CREDENTIAL_*",
            "widens added binding x-team of search.example.com",
            f"widens changed header {_SEARCH}: X-Team",
        ],
    ),
    "raise timeout": (
        ("inputs.yaml", "timeout: 30s", "timeout: 60s"),
        [f"neutral changed tuning {_SEARCH}: timeout"],
    ),
    "lower timeout": (
        ("inputs.yaml", "timeout: 30s", "timeout: 5s"),
        [f"neutral changed tuning {_SEARCH}: timeout"],
    ),
    "disable TLS verification": (
        ("inputs.yaml", "timeout: 30s", "timeout: 30s\n  tls: {disableVerify: true}"),
        [f"widens added tls {_SEARCH}"],
    ),
    "remove Shared agent": (
        ("lead.yaml", _HELPER, ""),
        [
            "narrows removed agent helper",
            "neutral removed model helper",
            "neutral removed label helper tier",
            "narrows removed endpoint helper",
            "neutral removed setting helper model bedrock.*",
            "neutral removed tuning helper model stream",
        ],
    ),
    "Dedicated to Shared": (
        _SHARED,
        [
            "widens changed isolation critic",
            "narrows removed credential critic AWS_*",
            "narrows removed binding critic authorization of bedrock-runtime.*",
            "narrows removed host critic *",
            "neutral removed variable critic *",
            "narrows removed address tools",
            "narrows removed host http://kagent-apply.kagent.svc.cluster.local:8085",
        ],
    ),
    "replace sub-agent by one with the same access": (
        ("lead.yaml", "templateRef: {name: helper}", "templateRef: {name: critic}"),
        [
            "neutral changed agent helper",
            "neutral changed prompt helper",
            "neutral added version helper AgentTemplate critic",
            "neutral removed version helper AgentTemplate helper",
        ],
    ),
    "update skill": (
        ("lead.yaml", COMMIT, NEXT),
        ["widens changed skill triage", "widens changed source triage"],
    ),
    "remove skill": (
        ("lead.yaml", skills(COMMIT), ""),
        [
            "narrows removed skill triage",
            "neutral removed source triage",
        ],
    ),
    "change image": (("harness.yaml", team.ZEROS, team.ONES), ["widens changed image"]),
    "change variable": (("harness.yaml", "value: info", "value: debug"), ["widens changed variable*LEVEL"]),
    "change model": (("inputs.yaml", "some-model", "other-model"), ["neutral changed model*"]),
    "change region": (
        ("inputs.yaml", "eu-central-1", "us-east-1"),
        [
            "widens added host*https://bedrock-runtime.us-east-1.amazonaws.com:443",
            "narrows removed host*https://bedrock-runtime.eu-central-1.amazonaws.com:443",
            "widens added binding*authorization of bedrock-runtime.us-east-1.amazonaws.com",
            "narrows removed binding*authorization of bedrock-runtime.eu-central-1.amazonaws.com",
            "widens changed endpoint*",
            "widens changed variable*AWS_REGION",
            "widens changed setting*model bedrock.region",
        ],
    ),
    "change Secret": (
        ("inputs.yaml", "apiKeySecret: aws", "apiKeySecret: other"),
        [
            "widens changed credential*AWS_BEARER_TOKEN_BEDROCK",
            "widens changed binding*authorization of bedrock-runtime.*",
        ],
    ),
    "a parameter without a rule": (
        ("inputs.yaml", "region: eu-central-1", "region: eu-central-1\n    cacheTTL: 1h"),
        ["widens added setting*model bedrock.cacheTTL"],
    ),
    "add header named like a parameter": (
        ("inputs.yaml", "  model: some-model\n", "  model: some-model\n  defaultHeaders: {temperature: x}\n"),
        ["widens added setting*model defaultHeaders.temperature"],
    ),
    "change worker pool": (
        ("harness.yaml", "name: pool", "name: large"),
        ["widens changed substrate worker pool"],
    ),
    "change snapshot location": (
        ("harness.yaml", "s3://snapshots/team", "s3://snapshots/all"),
        ["widens changed substrate snapshot location"],
    ),
    "change controller": (
        (_CONFIG, "name: kagent-controller", "name: other"),
        ["widens changed address controller"],
    ),
}


@pytest.mark.parametrize("edit", PAIR_EDITS)
def test_pair_edit(edit: str) -> None:
    replacement, expected = PAIR_EDITS[edit]
    assert unmatched(describe_changes(changes_after(FILES, LEAD, replacement)), expected) == ([], [])


CONTROLLER_FILES = apply_edits(FILES, (_CONFIG, "ateapi/v1", "kagent/v1"), _SHARED)
CONTROLLER_CHANGES = {
    "remove skill": ["narrows removed host https://git.example.com:443"],
    "change controller": [
        "widens added host http://other.kagent.svc.cluster.local:8083",
        "narrows removed host http://kagent-controller.kagent.svc.cluster.local:8083",
    ],
}
"""The further changes on `kagent/v1`, whose runtimes contact the controller and download their own skills."""


@pytest.mark.parametrize("edit", [edit for edit in PAIR_EDITS if edit != "Dedicated to Shared"])
def test_edit_of_agent_that_kagent_runs(edit: str) -> None:
    replacement, expected = PAIR_EDITS[edit]
    changes = describe_changes(changes_after(CONTROLLER_FILES, LEAD, replacement))
    assert unmatched(changes, expected + CONTROLLER_CHANGES.get(edit, [])) == ([], [])


def test_changed_june_pause_image_widens() -> None:
    changes = changes_after({**FILES, _CONFIG: team.JUNE_CONFIG}, LEAD, (_CONFIG, team.ZEROS, team.ONES))
    assert describe_changes(changes) == ["widens changed substrate pause image"]


AGENT_EDITS: dict[str, tuple[Edit, list[str]]] = {
    "change digest": (("investigator.yaml", team.ONES, "2" * 64), ["widens changed image investigator"]),
    "rename image": (
        ("investigator.yaml", "plugins/investigator@", "mirror/investigator@"),
        ["widens changed reference investigator"],
    ),
    "change pull policy": (
        ("investigator.yaml", "Always", "IfNotPresent"),
        ["neutral changed pullPolicy investigator"],
    ),
    "change profile": (
        ("investigator.yaml", "targetProfile: platform", "targetProfile: cluster-a"),
        ["widens changed profile investigator", "* volume investigator"],
    ),
    "add config key": (
        ("stockout.yaml", "google_chat:", "slack: [stockout]\n      google_chat:"),
        ["widens added configKey stockout platform_toolsets.slack[0]"],
    ),
    "change config value": (
        ("stockout.yaml", "      - stockout", "      - everything"),
        ["widens changed configKey stockout platform_toolsets.google_chat[0]"],
    ),
    "change Secret": (
        ("stockout.yaml", "name: slack", "name: other"),
        ["widens changed credential stockout SLACK_API_TOKEN"],
    ),
    "replace Secret with literal": (
        (
            "stockout.yaml",
            "    valueFrom:\n      secretKeyRef:\n        name: slack\n        key: token\n",
            "    value: hello\n",
        ),
        [
            "widens changed merged variable SLACK_API_TOKEN",
            "narrows removed credential stockout SLACK_API_TOKEN",
            "widens added variable stockout SLACK_API_TOKEN",
        ],
    ),
    "add dot to config key": (
        (
            "stockout.yaml",
            "    platform_toolsets:\n      google_chat:\n      - stockout\n",
            "    platform_toolsets:\n      google_chat.extra:\n      - stockout\n",
        ),
        [
            "widens added configKey stockout platform_toolsets?*google_chat.extra*",
            "widens removed configKey stockout platform_toolsets.google_chat*",
        ],
    ),
    "add limit": (
        ("agent.yaml", "maxTurns: 3", "maxTurns: 3\n        apiMaxRetries: 9"),
        ["widens added limit *.apiMaxRetries"],
    ),
    "more turns": (("agent.yaml", "maxTurns: 3", "maxTurns: 9"), ["widens changed limit *.maxTurns"]),
    "fewer turns": (("agent.yaml", "maxTurns: 3", "maxTurns: 2"), ["narrows changed limit *.maxTurns"]),
    "change cluster": (
        ("agent.yaml", "clusterName: cluster", "clusterName: other"),
        ["widens changed setting harness.clusterName"],
    ),
    "no image volumes": (
        (_CONFIG, '"1.35"', '"1.30"'),
        [
            "widens changed imageVolumes",
            "neutral removed volume *",
            "neutral changed status *",
        ],
    ),
    "remove plugin": (
        ("investigator.yaml", "agentRef: platform-agent", "agentRef: nobody"),
        [
            "narrows removed plugin investigator",
            "narrows removed image investigator",
            "narrows removed volume investigator",
            "neutral removed profile investigator",
            "neutral removed status investigator",
            "neutral removed reference investigator",
            "neutral removed pullPolicy investigator",
        ],
    ),
}


@pytest.mark.parametrize("edit", AGENT_EDITS)
def test_platform_agent_edit(edit: str) -> None:
    replacement, expected = AGENT_EDITS[edit]
    assert unmatched(describe_changes(changes_after(FILES, AGENT, replacement)), expected) == ([], [])


CONFIG_EDITS: dict[str, tuple[Edit, list[str]]] = {
    "no protection": (
        (_CONFIG, "  controller:", "  retention: {protect: false}\n  controller:"),
        ["narrows changed protection retention.protect"],
    ),
    "change output": (
        (_CONFIG, "  controller:", "  output: out\n  controller:"),
        ["widens changed output"],
    ),
    "change target": (
        (_CONFIG, "target: ateapi/v1", "target: kagent/v1"),
        ["neutral changed configuration target"],
    ),
    "change Kubernetes version": (
        (_CONFIG, '"1.35"', '"1.36"'),
        ["neutral changed configuration kubeVersion"],
    ),
}


@pytest.mark.parametrize("edit", CONFIG_EDITS)
def test_render_config_edit(edit: str) -> None:
    replacement, expected = CONFIG_EDITS[edit]
    assert unmatched(describe_changes(changes_after(FILES, "", replacement)), expected) == ([], [])


def test_target_name_is_not_redacted() -> None:
    facts = load_facts({**FILES, _CONFIG: team.JUNE_CONFIG}, "")
    assert {fact.value for fact in facts if fact.name == "target"} == {"ate.dev/v1alpha1"}


def test_pair_facts_cover_main_topics() -> None:
    topics = {fact.topic.name for fact in load_facts(FILES, LEAD)}
    assert topics >= {"target", "image", "prompt", "model", "tool", "server", "host", "credential", "skill"}


LITERALS = {
    "DB_PASSWORD": "hunter2",
    "API_TOKEN": "abc",
    "SERVICE_AUTH": "basic",
    "CALLBACK": "https://example.com/?api_key=abcdef",
    "DATABASE": "postgres://user:pass@db.example.com/x",
    "ANYTHING": "sk-" + "a" * 28,
    "SEED": "q8Zr4Lm2Xv9Tn6Kd1Wb7",
}


@pytest.mark.parametrize(("name", "value"), LITERALS.items())
def test_credential_like_variable_is_redacted(name: str, value: str) -> None:
    harness = (
        "harness.yaml",
        "  - name: LEVEL\n    value: info\n",
        f"  - name: LEVEL\n    value: info\n  - name: {name}\n    value: {value}\n",
    )
    (change,) = (item for item in changes_after(FILES, "team/runtime/critic", harness) if item.name == name)
    assert (change.after, value in repr(change)) == (REDACTED, False)


def test_change_to_redacted_variable_is_reported() -> None:
    def secret(value: str) -> Edit:
        return ("harness.yaml", "value: info\n", f"value: info\n  - name: DB_PASSWORD\n    value: {value}\n")

    before, after = (load_facts(apply_edits(FILES, secret(value)), LEAD) for value in ("one", "two"))
    assert [change.name for change in compare_facts(before, after)] == ["DB_PASSWORD"] * 2


def unmatched(lines: list[str], patterns: list[str]) -> tuple[list[str], list[str]]:
    """Return the lines that match no pattern, and the patterns that match no line."""
    plain = [pattern.replace("[", "[[]") for pattern in patterns]
    return (
        [line for line in lines if not any(fnmatchcase(line, pattern) for pattern in plain)],
        [pattern for pattern in plain if not any(fnmatchcase(line, pattern) for line in lines)],
    )


def _plugin(name: str, spec: str) -> str:
    namespace, agent = AGENT.split("/")
    return (
        f"apiVersion: {KUBEAGENTS_GROUP}/v1alpha1\nkind: AgentPlugin\n"
        f"metadata: {{namespace: {namespace}, name: {name}}}\n"
        f"spec:\n  agentRef: {agent}\n  image: example.com/{name}@sha256:{'1' * 64}\n  {spec}\n"
    )


@pytest.mark.parametrize(
    ("kept", "removed", "widens"),
    [
        ("config: 'approvals: {mode: never}'", "config: 'approvals: {mode: manual}'", True),
        ("", "config: 'approvals: {mode: manual}'", True),
        ("config: 'platform_toolsets: {a: [shell]}'", "config: 'platform_toolsets: {a: null}'", True),
        ("config: 'platforms: {a: {enabled: true}}'", "config: 'platforms: {a: {users: [me]}}'", True),
        ("env: [{name: A, valueFrom: {secretKeyRef: {name: admin, key: k}}}]", "env: [{name: A}]", True),
        ("", "env: [{name: API_SERVER_ENABLED, value: 'false'}]", True),
        ("", "env: [{name: A, value: b}]", False),
        ("", "config: 'platforms: {a: {enabled: true}}'", False),
        ("config: 'platform_toolsets: {a: [web]}'", "config: 'platform_toolsets: {a: [shell]}'", False),
        ("config: 'approvals: {mode: manual}'", "config: 'approvals: {mode: manual}'", False),
    ],
)
def test_removing_a_plugin_is_classified_by_the_merged_result(kept: str, removed: str, widens: bool) -> None:
    after = {**FILES, "x.yaml": _plugin("x", kept)}
    before = {**after, "z.yaml": _plugin("z", removed)}
    changes = compare_facts(load_facts(before, AGENT), load_facts(after, AGENT))
    assert "narrows removed plugin z" in describe_changes(changes)
    assert any(change.widens for change in changes) == widens
