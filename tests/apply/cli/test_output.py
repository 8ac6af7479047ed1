"""Test table layout and time formatting."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from google.protobuf.timestamp_pb2 import Timestamp

from kagent_apply.api.gitops.v1alpha1 import revisions_pb2
from kagent_apply.api.v1alpha1 import agent_instances_pb2
from kagent_apply.cli.resources import (
    format_age,
    format_instance,
    format_instances,
    format_pairs,
    format_time,
)
from kagent_apply.cli.tables import Cell, Screen, format_table

NOW = datetime(2026, 11, 30, 12, tzinfo=UTC)
AGENT: dict[str, Any] = {
    "namespace": "agent-team",
    "harness": "python-runtime",
    "agent_template": "incident-coordinator",
}


def screen(width: int | None) -> Screen:
    return Screen(width, color=False)


@pytest.mark.parametrize(
    ("width", "shown"),
    [
        (None, "A   B   C\naa  bb  cc"),
        (10, "A   B   C\naa  bb  cc"),
        (9, "A   C\naa  cc"),
        (5, "C\ncc"),
        (1, "C\ncc"),
    ],
)
def test_optional_columns_are_dropped_in_order(width: int | None, shown: str) -> None:
    row = [Cell("aa"), Cell("bb"), Cell("cc")]
    assert format_table(["A", "B", "C"], [row], screen(width), ("B", "A")) == shown


def make_instance(**labels: str) -> agent_instances_pb2.AgentInstance:
    found = agent_instances_pb2.AgentInstance(
        id="8fd6040c-1661-4022-abf1-1b0fab85ff08",
        namespace="agent-team",
        harness={"name": "python-runtime"},
        agent_template={"name": "incident-coordinator"},
        state=agent_instances_pb2.AGENT_INSTANCE_STATE_SUSPENDED,
        prepared_revision=f"sha256:{'0' * 64}",
        labels=labels,
    )
    then = Timestamp()
    then.FromDatetime(NOW - timedelta(minutes=3))
    found.created_at.CopyFrom(then)
    found.used_at.FromDatetime(NOW - timedelta(minutes=1))
    return found


def test_instance_table_fits_80_columns() -> None:
    shown = format_instances([make_instance()], NOW, screen(80), creators=False)
    assert shown.splitlines()[1].split() == [
        "ab85ff08",
        "incident-coordinator",
        "0" * 12,
        "SUSPENDED",
        "-",
        "3m",
        "1m",
    ]
    assert max(map(len, shown.splitlines())) <= 80


def test_operators_table_fits_80_columns_with_long_names() -> None:
    resuming, asking = make_instance(), make_instance()
    resuming.operation = agent_instances_pb2.AGENT_INSTANCE_OPERATION_RESUME
    asking.state = agent_instances_pb2.AGENT_INSTANCE_STATE_READY
    asking.activity = agent_instances_pb2.AGENT_INSTANCE_ACTIVITY_NEEDS_INPUT
    asking.creator = "system:serviceaccount:payments:batch"

    def show(*instances: agent_instances_pb2.AgentInstance, **options: Any) -> list[str]:
        lines = format_instances(instances, NOW, screen(80), creators=True, **options).splitlines()
        assert max(map(len, lines)) <= 80
        return lines

    assert show(asking, namespaces=True)[1].split() == [
        "agent-team",
        "ab85ff08",
        "incident…ordinator",
        "READY",
        "needs",
        "input",
        "system:s…nts:batch",
    ]
    asking.namespace = "名" * 30
    assert "SUSPENDED (RESUME)" in show(resuming, asking, namespaces=True, notes={asking.id: "outdated"})[1]
    assert len(show()) == 1


@pytest.mark.parametrize("notes", [None, {"other": "agent removed"}])
def test_shortened_names_keep_the_part_that_differs(notes: dict[str, str] | None) -> None:
    instances = [make_instance() for _ in range(3)]
    for instance, account in zip(instances, ("payments:default", "market:default", "market:ci"), strict=True):
        instance.creator = f"system:serviceaccount:{account}"
    shown = format_instances(instances, NOW, screen(80), creators=True, namespaces=True, notes=notes)
    assert max(map(len, shown.splitlines())) <= 80
    assert len(set(shown.splitlines())) == 4
    assert "payments" in shown


def test_one_line_per_label() -> None:
    lines = format_instance(make_instance(b="2", a="1"), NOW, screen(80)).splitlines()
    assert [line for line in lines if "=" in line] == ["labels    a=1", "          b=2"]


def test_problems_follow_table_on_terminal() -> None:
    good = revisions_pb2.Pair(**AGENT, serving="a" * 12, committed="a" * 12, commit="c" * 40)
    bad = revisions_pb2.Pair(**{**AGENT, "agent_template": "x"}, committed="b" * 12, problem="p " * 60 + "p")
    shown = format_pairs([good, bad], screen(80)).splitlines()
    assert [line.split()[2:] for line in shown[:3]] == [
        ["AGENT", "SERVING", "COMMITTED"],
        ["incident-coordinator", "a" * 12, "a" * 12],
        ["x", "none", "b" * 12],
    ]
    assert shown[3:] == ["", "agent-team/x", f"  {'p ' * 38}p", f"  {'p ' * 21}p"]
    assert "PROBLEM" in format_pairs([good, bad], screen(None)).splitlines()[0]


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (0, "0s"),
        (-5, "0s"),
        (59, "59s"),
        (60, "1m"),
        (3_599, "59m"),
        (3_600, "1h"),
        (86_399, "23h"),
        (864_000, "10d"),
    ],
)
def test_format_age(seconds: int, expected: str) -> None:
    assert format_age(Timestamp(seconds=int(NOW.timestamp()) - seconds), NOW) == expected


def test_format_time() -> None:
    assert (
        format_time(Timestamp(seconds=int(NOW.timestamp()) - 7_200), NOW) == "2026-11-30 10:00:00 UTC, 2h ago"
    )
