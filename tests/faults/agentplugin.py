"""Invalid AgentPlugins and PlatformAgents. These fail the render without affecting any pair."""

from __future__ import annotations

from typing import Any

from tests.faults.repository import EXTRA, SINGLE, Edit, Fault
from tests.tokens import fake_token

_PLUGIN = """\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata:
  name: stockout
  namespace: kubeagents-system
spec:
  agentRef: platform-agent
  image: registry.example.com/plugins/stockout:v1
  targetProfile: platform
  env:
  - name: LEVEL
    value: "1"
  config: |
    platform_toolsets: {cli: [stockout]}
"""
_AGENT = """\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: PlatformAgent
metadata:
  name: platform-agent
  namespace: kubeagents-system
spec:
  harness:
    clusterName: cluster-a
    location: us-central1-a
    projectId: example-project
"""


def _build_fault(text: str, name: str, field: str, at: str, change: tuple[str, str], **more: Any) -> Fault:
    assert text.count(change[0]) == 1
    reason = more.pop("reason", "InvalidSpec")
    edits = (Edit(EXTRA, "", f"---\n{text.replace(*change)}"),)
    return Fault(reason, name, field, at, edits, failing=(), **more)


def _plugin(field: str, at: str, old: str, new: str, **more: Any) -> Fault:
    return _build_fault(_PLUGIN, more.pop("name", "AgentPlugin/stockout"), field, at, (old, new), **more)


def _agent(field: str, at: str, old: str, new: str, **more: Any) -> Fault:
    return _build_fault(_AGENT, "PlatformAgent/platform-agent", field, at, (old, new), **more)


PLUGINS = {
    "no agent": _plugin("spec.agentRef", "spec:", "  agentRef: platform-agent\n", ""),
    "a misspelled field": _plugin(
        "spec.imagePolicy", "imagePolicy:", "  targetProfile:", "  imagePolicy: Always\n  targetProfile:",
        reason="UnknownField",
    ),
    "an unknown pull policy": _plugin(
        "spec.imagePullPolicy", "imagePullPolicy:", "  targetProfile:",
        "  imagePullPolicy: Sometimes\n  targetProfile:",
    ),
    "the default profile by name": _plugin(
        "spec.targetProfile", "targetProfile:", "platform\n  env", "default\n  env",
    ),
    "an invalid profile name": _plugin(
        "spec.targetProfile", "targetProfile:", "platform\n  env", "my_profile\n  env",
    ),
    "an invalid variable name": _plugin("spec.env[0].name", "name: A=B", "LEVEL", "A=B"),
    "a literal with a source": _plugin(
        "spec.env[0].valueFrom", "valueFrom:", '    value: "1"\n',
        '    value: "1"\n    valueFrom: {secretKeyRef: {name: s, key: k}}\n',
    ),
    "an empty value source": _plugin(
        "spec.env[0].valueFrom", "valueFrom:", '    value: "1"\n', "    valueFrom: {}\n",
    ),
    "config that is not a string": _plugin("spec.config", "config:", "config: |", "config:"),
    "an agent in another namespace": _plugin(
        "spec.agentRef.namespace", "namespace: other", "agentRef: platform-agent",
        "agentRef: {name: platform-agent, namespace: other}", reason="CrossNamespaceReference",
    ),
    "no name": _plugin(
        "metadata.name", "metadata:", "  name: stockout\n", "", name="AgentPlugin/None",
    ),
    "a misspelled kind": _plugin(
        "kind", "kind: AgentPlugins", "kind: AgentPlugin", "kind: AgentPlugins",
        name="AgentPlugins/stockout", reason="UnknownField",
    ),
    "a version that does not exist": _plugin(
        "apiVersion", "apiVersion:", "v1alpha1", "v1beta1", reason="UnsupportedVersion",
    ),
}  # fmt: skip

AGENTS = {
    "no harness": _agent("spec.harness.projectId", "harness:", "    projectId: example-project\n", ""),
    "an annotation that is a boolean": _agent(
        "metadata.annotations[kubeagents.x-k8s.io/enable-image-volumes]",
        "kubeagents.x-k8s.io/enable-image-volumes:", "metadata:\n",
        "metadata:\n  annotations:\n    kubeagents.x-k8s.io/enable-image-volumes: true\n",
    ),
    "a limit in quotes": _agent(
        "spec.harness.tuning.default.maxTurns", "maxTurns:", "  harness:\n",
        '  harness:\n    tuning:\n      default:\n        maxTurns: "9"\n',
    ),
    "a literal that is a credential, under --strict": _agent(
        "spec.deployment.env[0].value", "value: ghp_", "spec:\n",
        "spec:\n  deployment:\n    env:\n    - name: A\n"
        f"      value: {fake_token('ghp_', 36)}\n",
        reason="CredentialLiteral", base=SINGLE, args=("--strict",),
    ),
    "an integer beyond 2^53": _agent(
        "spec.more", "more:", "spec:\n", "spec:\n  more: 9007199254740993\n",
    ),
}  # fmt: skip

DUPLICATES = {
    f"{kind} twice": Fault(
        "DuplicateObject", f"{kind}/{name}", "metadata.name", f"name: {name} # again",
        (Edit(EXTRA, "", f"{text}---\n" + text.replace(f"name: {name}\n", f"name: {name} # again\n")),),
        failing=(),
    )
    for kind, name, text in (
        ("AgentPlugin", "stockout", _PLUGIN), ("PlatformAgent", "platform-agent", _AGENT)
    )
}  # fmt: skip

CASES = PLUGINS | AGENTS | DUPLICATES
