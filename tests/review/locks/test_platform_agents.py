"""The gate's verdict on a PlatformAgent's annotations and ConfigMaps, and on its lock of format 1."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from kagent_render.agentplugin.lock import PlatformAgentLock, read_agent_lock
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.locks.gate import Comparison, Neighbours, find_risks
from kagent_render.review.locks.risks import Rule
from tests.render.agentplugin.platform import LOCK, OPERATOR_CONFIG, PLATFORM_AGENT, plugin, render
from tests.tokens import fake_token

GROUP = "kubeagents.x-k8s.io"
DATA = {"rules": "a", "other": "b"}
RULES_ONLY = {"name": "shared", "items": [{"key": "rules", "path": "rules.txt"}]}
MOUNT = {"extraVolumes": [{"name": "rules", "configMap": RULES_ONLY}]}


def lock_agent(
    root: Path, annotations: Any = None, deployment: Any = None, data: Any = DATA, file: str = "agent.yaml"
) -> PlatformAgentLock:
    agent = yaml.safe_load(PLATFORM_AGENT)
    agent["metadata"]["annotations"] = annotations or {}
    agent["spec"]["deployment"] = deployment or {}
    metadata = {"namespace": "ops", "name": "shared"}
    config_map = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
    (root / file).parent.mkdir(parents=True, exist_ok=True)
    (root / file).write_text(yaml.safe_dump_all([agent, config_map]))
    (root / "kagent-render.yaml").write_text(OPERATOR_CONFIG)
    (root / "plugin.yaml").write_text(plugin("tickets"))
    assert render(root, "--strict").errors == []
    lock = read_agent_lock((root / LOCK).read_bytes(), LOCK)
    assert isinstance(lock, PlatformAgentLock)
    return lock


def judge(old: PlatformAgentLock, new: PlatformAgentLock) -> set[Rule]:
    before = LockedAgent("", old.ref, "ops", old)
    after = LockedAgent("", new.ref, "ops", new)
    return {risk.rule for risk in find_risks(Comparison(before, after, Neighbours()))}


@pytest.mark.parametrize(
    ("annotation", "rules"),
    [
        (f"{GROUP}/enable-fqdn-network-policy", {Rule.SETTING}),
        (f"{GROUP}/custom-egress-cidrs", {Rule.SETTING}),
        (f"{GROUP}/of-a-later-release", {Rule.SETTING}),
        (f"{GROUP}/a2a-bus-server-version", {Rule.SETTING}),
        ("meta.helm.sh/release-name", {Rule.SETTING}),
        (f"{GROUP}/a2a-quota-chart-pods", set()),
        ("argocd.argoproj.io/sync-wave", set()),
        ("example.com/owner", set()),
    ],
)
def test_annotation(tmp_path: Path, annotation: str, rules: set[Rule]) -> None:
    without = lock_agent(tmp_path)
    annotated = lock_agent(tmp_path, {annotation: "1"})
    assert judge(without, annotated) == rules
    assert judge(annotated, without) == rules


def test_saved_copy_locks_its_settings_but_not_the_operators_state(tmp_path: Path) -> None:
    annotations = {f"{GROUP}/a2a-bus-server-version": "2", f"{GROUP}/apiserver-cidr": "10.0.0.1/32"}
    lock = lock_agent(tmp_path, annotations, file=".kagent/external/agent.yaml")
    lines = [line for line in lock.spec["platformAgent"] if line.startswith("metadata.")]
    assert lines == [f"metadata.annotations[{GROUP}/apiserver-cidr]"]


def add_volume(**source: Any) -> dict[str, Any]:
    return MOUNT | {"sidecarVolumes": [{"name": "more", **source}]}


@pytest.mark.parametrize(
    ("deployment", "sees_other_key"),
    [
        (MOUNT, False),
        (add_volume(projected={"sources": [{"configMap": RULES_ONLY}]}), False),
        (add_volume(projected={"sources": [{"configMap": {"name": "shared"}}]}), True),
        (add_volume(configMap={"name": "shared", "items": []}), True),
        (add_volume(configMap={"name": "shared", "key": "rules"}), True),
        (add_volume(configMap={"name": "shared", "items": [{"path": "malformed"}]}), True),
        (MOUNT | {"sidecars": [{"name": "side", "envFrom": [{"configMapRef": RULES_ONLY}]}]}, True),
        (
            MOUNT
            | {"env": [{"name": "A", "valueFrom": {"configMapKeyRef": {"name": "shared", "key": "other"}}}]},
            True,
        ),
    ],
)
def test_only_visible_keys_are_locked(tmp_path: Path, deployment: Any, sees_other_key: bool) -> None:
    old = lock_agent(tmp_path, deployment=deployment)
    assert ("data.other" in old.config_maps["shared"]) is sees_other_key
    assert judge(old, lock_agent(tmp_path, deployment=deployment, data=DATA | {"rules": "c"})) == {
        Rule.SETTING
    }


def test_only_visible_keys_are_searched_for_credentials(tmp_path: Path) -> None:
    token = fake_token("ghp_", 36)
    lock = lock_agent(tmp_path, deployment=MOUNT, data=DATA | {"other": token})
    assert token not in str(lock.spec)
    with pytest.raises(AssertionError, match="CredentialLiteral"):
        lock_agent(tmp_path, deployment=MOUNT, data=DATA | {"rules": token})


def test_lock_of_format_1_is_compared_as_it_is(tmp_path: Path) -> None:
    plain = lock_agent(tmp_path, deployment=MOUNT)
    old = PlatformAgentLock(plain.ref, {**plain.spec, "format": 1})
    assert judge(old, plain) == {Rule.UNREVIEWED}
    annotated = lock_agent(tmp_path, {f"{GROUP}/custom-egress-cidrs": "10.0.0.0/8"}, MOUNT)
    assert judge(old, annotated) == {Rule.UNREVIEWED, Rule.SETTING}


def test_more_replicas_need_approval(tmp_path: Path) -> None:
    one = lock_agent(tmp_path, deployment={"availability": {"replicas": 1}})
    two = lock_agent(tmp_path, deployment={"availability": {"replicas": 2}})
    assert judge(one, two) == {Rule.SETTING}
