"""What kagent's Helm chart installs. Many agents use these objects, and few repositories have them.

A reference to `default-model-config` is therefore normal, while one to any other missing name may be a typing
mistake. This module tells the two apart, which decides a diagnostic's wording and severity but never a lock.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import Final

from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.common.formats.fields import get_field
from kagent_render.manifests.hub import ObjectKey

_OBJECTS: Final = {
    "ModelConfig": ("default-model-config",),
    "RemoteMCPServer": ("kagent-tool-server", "kagent-api", "kagent-grafana-mcp"),
    "ConfigMap": ("kagent-builtin-prompts",),
    "Harness": ("kagent-default", "claude-default", "codex-default"),
    "Service": ("kagent-querydoc", "kagent-tools"),
    "Agent": (
        "argo-rollouts-conversion-agent",
        "cilium-debug-agent",
        "cilium-manager-agent",
        "cilium-policy-agent",
        "helm-agent",
        "istio-agent",
        "k8s-agent",
        "kgateway-agent",
        "observability-agent",
        "promql-agent",
    ),
}
"""The names, by kind, of the objects that kagent's Helm chart installs in a release named `kagent`."""

_USUAL_CHART_NAMESPACE: Final = "kagent"

CHART_MODEL: Final = {
    "model": "gpt-6-luna",
    "apiKeySecret": "kagent-openai",
    "apiKeySecretKey": "OPENAI_API_KEY",
}
"""The spec with which a local run stands in for the ModelConfig that kagent's chart installs by default.

The Secret is that of the chart, as of 0.10. The model is OpenAI's successor to the chart's, which it retires.
"""


def is_in_chart(key: ObjectKey) -> bool:
    """Return whether kagent's Helm chart installs an object of this kind and name."""
    return key.name in _OBJECTS.get(key.kind, ())


def is_active_chart_object(live: Document) -> bool:
    """Return whether an object in a cluster is the Agent or an MCP server that kagent 1.1's chart installs.

    Anyone who can create an object can copy the chart's labels, so the name has to fit as well. See
    https://github.com/kagent-dev/kagent/blob/v1.1.1/helm/kagent/templates/example-agents.yaml#L197-L203
    https://github.com/kagent-dev/kagent/blob/v1.1.1/helm/kagent/templates/toolserver-api.yaml#L1-L7
    https://github.com/kagent-dev/kagent/blob/v1.1.1/helm/kagent/templates/toolserver-kagent.yaml#L12-L18
    """
    labels = as_mapping(get_field(live.value, "metadata", "labels"))
    release = labels.get("app.kubernetes.io/instance", "kagent")
    installed = [
        ("Agent", "platform-agent"),
        ("RemoteMCPServer", f"{release}-api"),
        ("RemoteMCPServer", f"{release}-tool-server"),
    ]
    has_name = (live.ref.kind, live.ref.name) in installed
    return has_name and labels.get("app.kubernetes.io/part-of") == "kagent"


def guess_chart_namespace(missing: Iterable[ObjectKey], external: Iterable[Document]) -> str:
    """Return the namespace in which kagent's chart is probably installed.

    Of the namespaces that use its objects, we prefer `kagent`, then one from which the user has recorded such
    an object, and then the one with the most references. `external` has the objects that the user recorded.
    """
    uses = Counter(wanted.namespace for wanted in missing if is_in_chart(wanted))
    keys = [ObjectKey.of(document.ref) for document in external]
    recorded = {key.namespace for key in keys if is_in_chart(key)}
    return max(
        sorted(recorded.union(uses)),
        key=lambda namespace: (namespace == _USUAL_CHART_NAMESPACE, namespace in recorded, uses[namespace]),
        default=_USUAL_CHART_NAMESPACE,
    )
