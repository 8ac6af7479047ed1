"""A Pub/Sub route that the operator would leave out is an error. `recorded_statuses.yaml` has more routes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.render.agentplugin.platform import (
    OPERATOR_CONFIG,
    PLATFORM_AGENT,
    plugin,
    render,
    summarize_errors,
)

DRIFT = "platform-agent-drift-audit-sub"


@pytest.mark.parametrize(
    ("project", "route", "is_left_out"),
    [
        ("shop-project", {"subscription": " alerts "}, False),
        ("shop-project", {"subscription": "alerts", "topic": "5xx"}, False),
        ("shop-project", {"subscription": 5, "topic": "5xx"}, True),
        ("shop-project", {"subscription": "projects/Shop/subscriptions/alerts"}, True),
        ("shop-project", {"subscription": "projects/123/subscriptions/alerts"}, False),
        ("shop-project", {"subscription": "тревоги"}, True),
        ("shop-project", {"subscription": DRIFT}, True),
        ("shop-project", {"subscription": f"projects/other-project/subscriptions/{DRIFT}"}, False),
        ("shop-project", {"topic": "ci"}, False),
        ("shop-project", {"topic": DRIFT.removesuffix("-sub")}, True),
        ("shop-project", {"dispatch": "kanban"}, False),
        ("shop-project", None, False),
        ('""', {"subscription": "alerts"}, True),
        ('""', {"subscription": "projects/shop-project/subscriptions/alerts"}, False),
        # The project has no PlatformAgent.
        (None, {"subscription": "alerts"}, False),
        (None, {"subscription": "ci"}, True),
    ],
    ids=str,
)
def test_route(tmp_path: Path, project: str | None, route: Any, is_left_out: bool) -> None:
    config = yaml.safe_dump({"platforms": {"pubsub": {"extra": {"subscriptions": {"alerts": route}}}}})
    (tmp_path / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    (tmp_path / "plugin.yaml").write_text(plugin("tickets", config=config))
    if project:
        (tmp_path / "agent.yaml").write_text(PLATFORM_AGENT.replace("Id: project", f"Id: {project}"))
    expected = [("PluginConfigDropped", "AgentPlugin/tickets", "spec.config")]
    assert summarize_errors(render(tmp_path)) == (expected if is_left_out else [])
