from __future__ import annotations

import json
import re
import textwrap
from typing import Any

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.agentplugin.config import check_configs, read_config
from kagent_render.api.hub import AgentPlugin
from kagent_render.diagnostics.model import Diagnostic, Severity
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.yaml_reader import YAMLInvalidError
from tests.agentplugin.configured import CONFIG_LINE, configured, written
from tests.source.yaml_texts import TextMaker

BASE: dict[str, Any] = {
    "approvals": {"cron_mode": "approve"},
    "platforms": {"google_chat": {"enabled": False}, "slack": {"enabled": False, "extra": {"rich": True}}},
}
FRONT_DOOR = {"platform": {"platform_toolsets": {"slack": ["gke", "memory"]}}}


def check(*plugins: AgentPlugin, overlays: Any = FRONT_DOOR) -> list[Diagnostic]:
    configs = [(plugin, read_config(plugin.config)) for plugin in plugins]
    return list(check_configs(configs, BASE, overlays))


def reasons_and_lines(*plugins: AgentPlugin) -> list[tuple[str, int]]:
    """Return (reason, line relative to `config:`) for each diagnostic."""
    return [(diagnostic.reason.value, line_of(diagnostic)) for diagnostic in check(*plugins)]


def line_of(diagnostic: Diagnostic) -> int:
    assert diagnostic.source is not None
    return diagnostic.source.line - CONFIG_LINE


@pytest.mark.parametrize(
    "config",
    [
        "platforms:\n  pubsub: {enabled: true}\napprovals: {cron_mode: approve}\n",
        "platform_toolsets:\n  slack: [a, b]\n  chat: [a, 1, true]\n",
        "platforms: {slack: {enabled: true}}\n",
        "platforms: {pubsub: {routes: [{a: 1}]}}\n",
        "approvals: {}\nplatforms: {}\n",
        "approvals: {mode: off}\n",
        "# c\n",
    ],
)
def test_valid_config_has_no_diagnostics(config: str) -> None:
    assert check(configured(config), configured(config, "second", "platform")) == []


@pytest.mark.parametrize(
    ("config", "reason", "line"),
    [
        ("platforms:\n  a: [\n", "PluginConfigInvalid", 3),
        ("platforms:\n\ta: 1\n", "PluginConfigInvalid", 2),
        ("# c\n- a\n", "PluginConfigInvalid", 1),
        ("platforms:\n  a: .inf\n", "PluginConfigInvalid", 2),
        ("platforms:\n  a: " + "x" * (1 << 20), "PluginConfigInvalid", 0),
        ("platforms: {}\nz: 1\nagent: 2\n", "PluginConfigDropped", 2),
        ("platforms: {}\nPlatforms: 1\n", "PluginConfigDropped", 2),
        ("approvals: {}\nplatforms:\n", "PluginConfigErases", 2),
        ("platforms:\n  slack: null\n", "PluginConfigErases", 2),
        ("platforms:\n  slack: [a]\n", "PluginConfigErases", 2),
        ("platforms:\n  slack: {extra: x}\n", "PluginConfigErases", 2),
        ("platforms: x\n", "PluginConfigErases", 1),
        ("approvals:\n  rules:\n  - {a: 1}\n", "PluginConfigUnmergeable", 2),
        ("platform_toolsets:\n  slack:\n    a: 1\n    b: [[x]]\n", "PluginConfigUnmergeable", 4),
        ("approvals: [1, [2]]\n", "PluginConfigUnmergeable", 1),
        ("approvals:\n  cron_mode: deny\n", "PluginNotServed", 2),
        ("approvals:\n", "PluginConfigErases", 1),
        ("platforms:\n  slack:\n    sign: '='\n", "PluginConfigUnmergeable", 3),
        ("platform_toolsets: {cli: [a, '<<', '=']}\n", "PluginConfigUnmergeable", 1),
        ("approvals:\n  '<<': x\n", "PluginConfigUnmergeable", 2),
        ("platform_toolsets:\n  slack: [a]\n  cli: null\n", "PluginConfigErases", 3),
        ("approvals: {deep: {er: ~}}\n", "PluginConfigErases", 1),
    ],
)
def test_problem_is_reported_at_its_line(config: str, reason: str, line: int) -> None:
    assert reasons_and_lines(configured(config)) == [(reason, line)]


def test_equals_sign_is_allowed_as_key() -> None:
    assert reasons_and_lines(configured("approvals: {'=': x}\n")) == []


def test_null_over_managed_value_has_two_warnings() -> None:
    actual = reasons_and_lines(configured("approvals:\n  cron_mode:\n"))
    assert sorted(actual) == [("PluginConfigErases", 2), ("PluginNotServed", 2)]


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        ("approvals: {mode: a}", "approvals:\n  mode: b", [("PluginConflict", 2)]),
        ("approvals: {mode: a}", "approvals:\n  mode: a", []),
        ("approvals: {k: 1}", "approvals: {k: 1.0}", []),
        ("approvals: {k: 1}", "approvals: {k: true}", [("PluginConflict", 1)]),
        ("approvals: {k: 1}", "approvals: {k: '1'}", [("PluginConflict", 1)]),
        ("approvals: {k: 1}", "approvals: {k: [1]}", [("PluginConflict", 1)]),
        ("approvals: {k: [1]}", "approvals: {k: 1}", [("PluginConfigErases", 1)]),
        ("approvals: {k: [1]}", "approvals: {k: [2]}", []),
        ("approvals: {k: {a: 1}}", "approvals: {k: {b: 1}}", []),
        ("approvals: {k: {a: 1}}", "approvals:", [("PluginConfigErases", 1)]),
        ("approvals:", "approvals: {k: 1}", [("PluginConfigErases", 1), ("PluginConflict", 1)]),
        ("approvals: {k: {}}", "approvals: {k: 1}", [("PluginConflict", 1)]),
        ("platforms: {p: {a: 1}}", "platforms: {p: {a: 2}}", [("PluginConflict", 1)]),
        ("platforms: {slack: {enabled: true}}", "platforms: {slack: {enabled: true}}", []),
        (
            "platforms: {slack: {enabled: true}}",
            "platforms: {slack: {enabled: false}}",
            [("PluginConflict", 1)],
        ),
        ("agent: {a: 1}", "agent: {a: 2}", [("PluginConfigDropped", 1)] * 2),
        ("{", "approvals: {mode: a}", [("PluginConfigInvalid", 2)]),
    ],
)
def test_conflict_is_reported_at_later_plugin(
    first: str, second: str, expected: list[tuple[str, int]]
) -> None:
    assert reasons_and_lines(configured(second, "second"), configured(first, "first")) == expected


@pytest.mark.parametrize(
    ("config", "other", "expected"),
    [
        ("approvals: {mode: a}", "approvals: {mode: b}", []),
        ("platform_toolsets: {x: [a]}", "platform_toolsets:", ["PluginConfigErases"]),
        ("platforms: {p: 1}", "platforms: {p: 2}", ["PluginConflict"]),
    ],
)
def test_different_profiles_conflict_only_on_platforms(config: str, other: str, expected: list[str]) -> None:
    diagnostics = check(configured(config, "a", "one"), configured(other, "b", "two"))
    assert [diagnostic.reason.value for diagnostic in diagnostics] == expected


def test_erasing_operator_overlay_is_reported() -> None:
    config = "platform_toolsets: {slack: x}"
    (diagnostic,) = check(configured(config, "plugin", "platform"))
    assert diagnostic.reason is Reason.PLUGIN_CONFIG_ERASES
    assert "`platform_toolsets.slack`" in diagnostic.message
    assert check(configured(config)) == []


@pytest.mark.parametrize(
    ("configs", "severity"),
    [
        (["platforms: [\n"], Severity.ERROR),
        (["- a\n"], Severity.ERROR),
        (["platforms: {a: &a [], b: *c}\n"], Severity.ERROR),
        (["platforms: {a: &a " + "x" * (1 << 19) + ", b: *a}\n"], Severity.ERROR),
        (["agent: 1\nlogging: 2\n"], Severity.ERROR),
        (["platform-toolsets: {}\n"], Severity.ERROR),
        (["platforms: {p: 1}", "platforms:\n"], Severity.WARNING),
        (["platforms: {slack: , google_chat: 1}"], Severity.WARNING),
        (["approvals: {m: 1}", "approvals: {m: 2}"], Severity.WARNING),
        (["approvals: {m: 1}", "approvals: {k: 1}", "approvals: {m: 2, k: 2}"], Severity.WARNING),
        (["platform_toolsets: {cli: [{a: 1}]}"], Severity.WARNING),
        (["approvals: {cron_mode: deny}"], Severity.WARNING),
    ],
)
def test_messages(configs: list[str], severity: Severity, snapshot: SnapshotAssertion) -> None:
    (diagnostic,) = check(*(configured(config, name) for config, name in zip(configs, "abc", strict=False)))
    assert diagnostic.severity is severity
    assert (diagnostic.message, diagnostic.hint) == snapshot
    assert (diagnostic.field, str(diagnostic.object)) == (
        "spec.config",
        f"AgentPlugin/{'abc'[len(configs) - 1]}",
    )


def test_diagnostics_are_sorted_and_unique_per_reason() -> None:
    config = "x: 1\ny: 2\nplatforms:\napprovals: {cron_mode: a, l: [[]]}\n"
    diagnostics = check(*(configured(config, name) for name in ("b", "a")))
    locations = [(str(diagnostic.object), diagnostic.reason.value) for diagnostic in diagnostics]
    assert locations == sorted(locations, key=lambda place: place[0])
    assert len(set(locations)) == len(locations) == 7


CANARY = "canary-5e1f"


@pytest.mark.parametrize(
    "config",
    [
        f"platforms: {CANARY}\n",
        f"agent: {{token: {CANARY}}}\n",
        f"approvals: {{cron_mode: {CANARY}}}\n",
        f"approvals: [[{CANARY}]]\n",
        f"platforms: {{a: '{CANARY}\n",
        f"platforms: {{? [{CANARY}] : 1}}\n",
        f"platforms: {{a: *{CANARY}}}\n",
        f"platforms: {{a: !!int {CANARY}}}\n",
        f"- {CANARY}\n",
        f"{CANARY}\n",
    ],
)
@pytest.mark.parametrize("field", ["config: |\n  {}", "config: >\n  {}"])
def test_diagnostics_do_not_leak_values(config: str, field: str) -> None:
    plugin = written(field.format(config.replace("\n", "\n  ")))
    diagnostics = check(configured("approvals: {cron_mode: other}\nplatforms: 1\n", "aaa"), plugin)
    assert all(diagnostic.sensitive for diagnostic in diagnostics)
    assert CANARY not in "".join(f"{diagnostic.message}{diagnostic.hint}" for diagnostic in diagnostics)
    assert any(str(diagnostic.object) == "AgentPlugin/plugin" for diagnostic in diagnostics)


def test_long_key_lists_are_truncated() -> None:
    (diagnostic,) = check(configured("\n".join(f"k{number}: 1" for number in range(1000, 3000))))
    assert "ignores `k1000`, `k1001`, `k1002`, `k1003`, `k1004` and 1,995 more" in diagnostic.message
    (diagnostic,) = check(configured("approvals:\n" + "\n".join(f"  k{number}: [[]]" for number in range(8))))
    assert "`approvals.k4` and 3 more" in diagnostic.message


@pytest.mark.parametrize(
    "config",
    [
        "\n".join(f"key{number}: 1" for number in range(5000)),
        "\n".join(f"{'k' * 900}{number}: 1" for number in range(50)),
        "platforms:\n" + "\n".join(f"  key{number}: [1]" for number in range(5000)),
        "approvals:\n" + "\n".join(f"  {'k' * 900}{number}: [[]]" for number in range(50)),
        "approvals:\n" + "\n".join(f"{'  ' * depth}{'k' * 900}:" for depth in range(1, 60)) + " [[]]",
    ],
)
def test_message_length_is_limited(config: str) -> None:
    nulls = configured(config.replace("[1]", "1").replace(": 1", ": 2"), "b")
    diagnostics = check(configured(config, "a"), nulls, configured("platforms: null", "c"))
    assert diagnostics
    assert max(len(diagnostic.message) for diagnostic in diagnostics) < 2000


def test_quoted_config_is_reported_at_config_field() -> None:
    plugin = written("config: '{agent: 1, platforms: }'\n")
    assert [(diagnostic.reason.value, line_of(diagnostic)) for diagnostic in check(plugin)] == [
        ("PluginConfigDropped", 0),
        ("PluginConfigErases", 0),
    ]


@pytest.mark.parametrize("seed", range(4))
def test_random_configs_give_positions_inside_the_file(seed: int) -> None:
    maker = TextMaker(seed)
    for _ in range(150):
        text = maker.text()
        manifest = "config: " + json.dumps(f"approvals: {text}")
        block = f"config: |2\n{textwrap.indent(text, '  ', lambda line: True)}"
        for field in (manifest, block):
            try:
                plugin = written(field)
            except YAMLInvalidError:
                continue
            last = len(re.split("\r\n?|\n", field)) + CONFIG_LINE
            for diagnostic in check(plugin):
                assert 0 <= line_of(diagnostic) <= last
