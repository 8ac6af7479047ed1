"""Report the Pub/Sub routes of a plugin that the kube-agents operator leaves out.

A route in `spec.config` names a subscription, or a topic from whose name the subscription's follows. The
agent has no Google credential, so the operator gives its relay a list of those subscriptions. It omits each
one that it cannot use, while the plugin stays `Applied`. The rules are those of:
https://github.com/gke-labs/kube-agents/blob/5d49e6e2ed4ad8fde435b4e7d06d6eeb457564b4/k8s-operator/internal/controller/platformagent_pubsub_relay.go

Diagnostics name a route but never its values, as for the rest of `spec.config`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from kagent_render.agentplugin.config import config_diagnostic, config_position, format_names
from kagent_render.agentplugin.model import CompiledAgent
from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import as_mapping
from kagent_render.common.formats.fields import get_field
from kagent_render.manifests.external import is_stand_in
from kagent_render.manifests.hub import AgentPlugin, PlatformAgent

_ROUTES: Final = ("platforms", "pubsub", "extra", "subscriptions")
_PATH_PREFIX: Final = "projects/"

_PATH: Final = re.compile(r"projects/(?P<project>[^/]*)/subscriptions/(?P<name>.*)", re.DOTALL)
_PROJECT: Final = re.compile(r"([a-z0-9][a-z0-9.-]*[a-z0-9]:)?[a-z][a-z0-9-]{4,28}[a-z0-9]|[0-9]{1,20}")
"""Matches a project's ID, such as `shop-project` or `example.com:shop-project`, or its number."""
_NAME: Final = re.compile(r"[A-Za-z][A-Za-z0-9._~+%-]{2,254}")

_DRIFT_SUBSCRIPTION: Final = "platform-agent-drift-audit-sub"
"""The drift detector's default subscription. The operator reserves it even if the detector is off."""

_UNKNOWN_PROJECT: Final = "unknown-project"
"""Takes the place of the project of a PlatformAgent that exists only in the cluster."""


def check_routes(compiled: CompiledAgent) -> Iterator[Diagnostic]:
    """Yield an error for each route whose messages would never reach the agent."""
    agent = compiled.agent
    project = (
        _UNKNOWN_PROJECT if is_stand_in(agent.document) else _read_text(agent.spec, "harness", "projectId")
    )
    for plugin, config in compiled.configured:
        for name, route in as_mapping(get_field(config.values, *_ROUTES)).items():
            subscription = _find_subscription(route)
            if subscription is None:
                continue
            path = _qualify(subscription, project)
            if hint := _find_problem(path, _find_drift_subscription(agent, project)):
                yield _report_left_out(plugin, name, hint)


def _read_text(value: Any, *path: str) -> str:
    """Return a string without its outer spaces. The operator takes any other type for an empty string."""
    text = get_field(value, *path)
    return text.strip() if isinstance(text, str) else ""


def _find_subscription(route: Any) -> str | None:
    """Return the name or the path of a route's subscription, or None if this plugin gives it none."""
    if subscription := _read_text(route, "subscription"):
        return subscription
    topic = _read_text(route, "topic")
    if not topic:
        return None
    # The subscription is in the agent's project, even if the topic is in another.
    if topic.startswith(_PATH_PREFIX):
        topic = topic.rpartition("/")[2]
    return f"{topic}-sub"


def _qualify(subscription: str, project: str) -> str:
    if subscription.startswith(_PATH_PREFIX):
        return subscription
    return f"{_PATH_PREFIX}{project}/subscriptions/{subscription}"


def _find_drift_subscription(agent: PlatformAgent, project: str) -> str:
    name = _read_text(agent.spec, "harness", "driftDetector", "subscription")
    return _qualify(name or _DRIFT_SUBSCRIPTION, project)


def _find_problem(path: str, drift_subscription: str) -> str | None:
    """Return what to do about a subscription that the operator does not relay, or None if it does."""
    parts = _PATH.fullmatch(path)
    if parts is None:
        return (
            "write `subscription` as `projects/PROJECT/subscriptions/NAME`, or put a topic's path in `topic`"
        )
    if not _NAME.fullmatch(parts["name"]):
        return "use a name that starts with a letter, and has 3 to 255 letters, digits or any of `-._~+%`"
    if not _PROJECT.fullmatch(parts["project"]):
        return "name a valid Google Cloud project in its path, or in the PlatformAgent's `harness.projectId`"
    # A second reader would take messages away from the drift detector.
    if path == drift_subscription:
        return "give the route a subscription of its own, because this one belongs to the drift detector"
    return None


def _report_left_out(plugin: AgentPlugin, route: str, hint: str) -> Diagnostic:
    message = (
        f"the operator does not relay the subscription of the Pub/Sub route {format_names([route])},"
        " so its messages would never reach the agent"
    )
    position = config_position(plugin, (*_ROUTES, route))
    return config_diagnostic(plugin, Reason.PLUGIN_CONFIG_DROPPED, message, hint, position)
