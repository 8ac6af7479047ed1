"""Tests for diagnostics about plugin statuses, profiles, mounts and variables."""

from __future__ import annotations

from dataclasses import replace

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.agentplugin.checks import check_agent, check_replaced_entries, report_unknown_agent
from kagent_render.agentplugin.compile import compile_agent
from kagent_render.agentplugin.model import PullFailure
from kagent_render.agentplugin.status import report_orphans
from kagent_render.common.diagnostics.model import Diagnostic
from kagent_render.manifests.external import create_stand_in_document
from kagent_render.manifests.hub import (
    IMAGE_VOLUMES_ANNOTATION,
    AgentPlugin,
    ObjectKey,
    PlatformAgent,
    PluginEnvVar,
)
from tests.render.agentplugin.agents import (
    AGENT,
    NAMESPACE,
    Images,
    agent,
    compile_plugins,
    plugin,
    variables,
)
from tests.render.manifests.manifests import decode_text

HASH = "kubeagents.x-k8s.io/config-hash"
FRONT = agent(front_door=True)

Summary = tuple[str, str, str]


def _summarize(found: Diagnostic) -> Summary:
    assert found.object is not None
    return found.reason.value, found.severity.value, f"{found.object.name}: {found.field}"


def _check(
    *plugins: AgentPlugin,
    of: PlatformAgent | None = None,
    kube_version: str | None = "1.35",
    images: Images | None = None,
) -> list[Diagnostic]:
    result = compile_plugins(*plugins, of=of, kube_version=kube_version, images=images)
    return list(check_agent(result, images or {}))


GONE: Images = {
    "registry.example.com/p:v1": PullFailure("registry.example.com/p:v1", "it is not there", "push")
}


@pytest.mark.parametrize(
    ("candidate", "of", "expected"),
    [
        pytest.param(plugin("p"), agent(), [], id="valid"),
        pytest.param(plugin("p", profile="platform"), FRONT, [], id="platform profile"),
        pytest.param(
            plugin("a-b"), agent(), [("InvalidPluginName", "error", "a-b: metadata.name")], id="invalid name"
        ),
        pytest.param(
            plugin("sessionstore"),
            agent(),
            [("DuplicatePluginName", "error", "sessionstore: metadata.name")],
            id="built-in",
        ),
        pytest.param(
            plugin("p"),
            agent(annotations={IMAGE_VOLUMES_ANNOTATION: "false"}),
            [("ImageVolumeUnsupported", "error", "p: spec.image")],
            id="no image volumes",
        ),
        pytest.param(
            plugin("p", profile="platfrom"),
            agent(),
            [("ProfileNotFound", "warning", "p: spec.targetProfile")],
            id="unknown profile",
        ),
        pytest.param(
            plugin("p", profile="cluster"),
            agent(),
            [("ProfileNotFound", "warning", "p: spec.targetProfile")],
            id="cluster without suffix",
        ),
        pytest.param(
            plugin("p", profile="cluster-a"),
            agent(),
            [("ProfileNotFound", "info", "p: spec.targetProfile")],
            id="profile of a cluster",
        ),
        pytest.param(
            plugin("a-b", profile="nope"),
            agent(),
            [("InvalidPluginName", "error", "a-b: metadata.name")],
            id="profile of omitted plugin",
        ),
        pytest.param(
            plugin("p"), FRONT, [("PluginNotServed", "warning", "p: spec.targetProfile")], id="front door"
        ),
        pytest.param(
            plugin("p", profile="cluster-a"),
            FRONT,
            [("ProfileNotFound", "info", "p: spec.targetProfile")],
            id="profile of a cluster with a front door",
        ),
        pytest.param(
            plugin("p", profile="default"),
            agent(),
            [("ProfileNotFound", "warning", "p: spec.targetProfile")],
            id="default profile by name",
        ),
        pytest.param(
            plugin("p"),
            agent(pod_annotations={HASH: ""}),
            [("ConfigHashOverridden", "warning", f"{AGENT}: spec.deployment.podAnnotations[{HASH}]")],
            id="empty restart trigger",
        ),
        pytest.param(
            plugin("p"),
            agent(pod_annotations={HASH: "1"}),
            [("ConfigHashOverridden", "warning", f"{AGENT}: spec.deployment.podAnnotations[{HASH}]")],
            id="restart trigger",
        ),
        pytest.param(plugin("p"), agent(pod_annotations={"other": "1"}), [], id="other annotation"),
        pytest.param(
            plugin("p"),
            agent(volumes=("plugin-p",)),
            [("PluginMountConflict", "warning", "p: metadata.name")],
            id="volume name",
        ),
        pytest.param(
            plugin("p"),
            agent(mounts=("/opt/data/plugins/p",)),
            [("PluginMountConflict", "warning", "p: metadata.name")],
            id="mount path",
        ),
        pytest.param(
            plugin("p"),
            agent(home="/opt/data/", mounts=("//opt/data/plugins/p/",)),
            [("PluginMountConflict", "warning", "p: metadata.name")],
            id="equivalent mount path",
        ),
        pytest.param(
            plugin("p"),
            agent(home="//opt/./data", mounts=("/tmp", "opt/data/plugins/p")),
            [("PluginMountConflict", "warning", "p: metadata.name")],
            id="relative mount path",
        ),
        pytest.param(
            plugin("p"),
            agent(volumes=("plugin-p",), mounts=("/opt/data/plugins/p",)),
            [("PluginMountConflict", "warning", "p: metadata.name")],
            id="volume and mount conflict",
        ),
        pytest.param(
            plugin("p"), agent(volumes=("plugin-q",), mounts=("/opt/data/plugins",)), [], id="other mounts"
        ),
    ],
)
def test_reason_severity_and_field(
    candidate: AgentPlugin, of: PlatformAgent, expected: list[Summary]
) -> None:
    assert [_summarize(found) for found in _check(candidate, of=of)] == expected


def test_every_plugin_is_checked() -> None:
    of = agent(front_door=True, volumes=("plugin-q", "plugin-r"), mounts=("/opt/data/plugins/r",))
    found = _check(plugin("p", profile="platform"), plugin("q"), plugin("r"), of=of)
    assert [_summarize(diagnostic) for diagnostic in found] == [
        ("PluginNotServed", "warning", "q: spec.targetProfile"),
        ("PluginNotServed", "warning", "r: spec.targetProfile"),
        ("PluginMountConflict", "warning", "q: metadata.name"),
        ("PluginMountConflict", "warning", "r: metadata.name"),
    ]
    assert "volume `plugin-r` and mount path `/opt/data/plugins/r`" in found[-1].message


def test_every_diagnostic_has_position_and_hint() -> None:
    faulty = (
        plugin("a-b"),
        plugin("ab", profile="nope", env=variables(PATH="x", HOME="y", Z="1")),
        plugin("c", env=variables(PLATFORM_AGENT_HOME="/x", Z="2")),
        plugin("d"),
        plugin("p"),
    )
    of = agent(front_door=True, pod_annotations={HASH: "1"}, volumes=("plugin-c",))
    found = [*_check(*faulty, of=of, images=GONE), *_check(plugin("p"), kube_version=None)]
    found += report_orphans([plugin("p", "x"), plugin("q", "")], {(NAMESPACE, AGENT)})
    assert len({diagnostic.reason for diagnostic in found}) == 11
    for diagnostic in found:
        assert diagnostic.source is not None
        assert diagnostic.source.line > 1
        assert diagnostic.hint
        assert not diagnostic.hint.endswith(".")
        assert not diagnostic.message.endswith(".")


@pytest.mark.parametrize(
    ("lengths", "expected"), [((1000, 1000), []), ((600_000,), []), ((500_000, 600_000, 1000), ["p1"])]
)
@pytest.mark.parametrize("key", ["approvals", "platforms"])
def test_oversized_config_map_is_reported_at_largest_config(
    key: str, lengths: tuple[int, ...], expected: list[str]
) -> None:
    plugins = [
        plugin(f"p{index}", config=f"{key}: {{k{index}: {'x' * length}}}")
        for index, length in enumerate(lengths)
    ]
    assert [_summarize(found) for found in _check(*plugins)] == [
        ("PluginConfigInvalid", "error", f"{name}: spec.config") for name in expected
    ]


@pytest.mark.parametrize(
    ("last_entry", "is_too_large"),
    [("aa", False), ("aaa", True), ("ä", False), ("äa", True)],
    ids=["at the limit", "one byte more", "two-byte character", "two-byte character and one more"],
)
def test_config_map_size_counts_the_bytes_of_keys_and_values(last_entry: str, is_too_large: bool) -> None:
    data = {"a": "x" * (1024 * 1024 - 4), "b": last_entry}
    compiled = replace(compile_plugins(plugin("p")), data=data)
    assert [found.reason for found in check_agent(compiled, {})] == ["PluginConfigInvalid"] * is_too_large


def test_replacing_the_operators_entries_is_a_warning() -> None:
    compiled = compile_plugins(plugin("p"), plugin("q", profile="platform"))
    (found,) = check_replaced_entries(compiled)
    assert _summarize(found) == ("OperatorConfigReplaced", "warning", f"{AGENT}: metadata.name")
    assert found.advisory
    assert "replaces `profile-platform.overlay.yaml` with" in found.message
    assert not list(check_replaced_entries(compile_plugins(plugin("p"))))


@pytest.mark.parametrize(
    ("is_known", "kube_version", "fields"),
    [
        (True, "1.35", []),
        (True, "1.34", []),
        (True, None, []),
        (False, "1.35", ["spec.agentRef"]),
        (False, None, ["spec.agentRef"]),
    ],
)
def test_unknown_agent_is_noted_on_the_first_plugin(
    is_known: bool, kube_version: str | None, fields: list[str]
) -> None:
    of = agent()
    if not is_known:
        of = replace(of, document=create_stand_in_document(of.ref.api_version, ObjectKey.of(of.ref)))
    compiled = compile_agent(of, [plugin("p"), plugin("q")], kube_version, {}, for_operator=True)
    found = list(report_unknown_agent(compiled))
    assert [_summarize(note) for note in found] == [
        ("PluginNotChecked", "info", f"p: {field}") for field in fields
    ]
    assert all(note.message and note.hint for note in found)


def test_pull_failure_includes_cause_and_hint() -> None:
    (diagnostic,) = _check(plugin("p"), images=GONE)
    assert _summarize(diagnostic) == ("ImagePullFailed", "error", "p: spec.image")
    assert diagnostic.message.endswith(": it is not there")
    assert diagnostic.hint == "push"


def test_pull_failure_is_not_reported_without_image_volumes() -> None:
    (diagnostic,) = _check(plugin("p"), images=GONE, kube_version="1.34")
    assert diagnostic.reason == "ImageVolumeUnsupported"


@pytest.mark.parametrize(
    ("of", "kube_version"),
    [
        (agent(annotations={IMAGE_VOLUMES_ANNOTATION: "no"}), "1.35"),
        (agent(), "1.34"),
        (agent(), None),
    ],
)
def test_unsupported_image_volume_messages(
    of: PlatformAgent, kube_version: str | None, snapshot: SnapshotAssertion
) -> None:
    (diagnostic,) = _check(plugin("p"), of=of, kube_version=kube_version)
    assert diagnostic.reason == "ImageVolumeUnsupported"
    assert (diagnostic.message, diagnostic.hint) == snapshot


@pytest.mark.parametrize(
    "names",
    [
        ["sessionstore"],
        ["same", "same"],
        ["my-plugin", "myplugin"],
    ],
)
def test_duplicate_name_messages(names: list[str], snapshot: SnapshotAssertion) -> None:
    taken = [found for found in _check(*map(plugin, names)) if found.reason == "DuplicatePluginName"]
    assert [found.message for found in taken] == snapshot


@pytest.mark.parametrize(
    ("name", "example"),
    [
        ("my-plugin", "`myplugin`"),
        ("My_Plugin", "`myplugin`"),
        ("9lives", "`lives`"),
        ("a" * 60, f"`{'a' * 56}`"),
        ("9-9", ""),
        ("ä", ""),
        ("../../up", "`up`"),
        ("a\0b\n", "`ab`"),
    ],
)
def test_invalid_name_hint_suggests_valid_name(name: str, example: str) -> None:
    (diagnostic,) = _check(plugin(name))
    assert (diagnostic.hint or "").partition("such as ")[2] == example


INLINE_PLUGIN = """\
apiVersion: kubeagents.x-k8s.io/v1alpha1
kind: AgentPlugin
metadata: {name: p, namespace: kubeagents-system}
spec: {agentRef: gone, image: i, %s}
"""


@pytest.mark.parametrize(
    ("field", "hidden"),
    [
        ("env: [{name: A, value: s3cret}]", True),
        ("config: 's3cret: 1'", True),
        ("env: [{name: A, valueFrom: {secretKeyRef: {name: s, key: k}}}]", False),
        ("config: ''", False),
    ],
)
def test_source_lines_with_literals_are_hidden(field: str, hidden: bool) -> None:
    index, diagnostics = decode_text(INLINE_PLUGIN % field)
    assert not diagnostics
    (diagnostic,) = report_orphans(index.agent_plugins.values(), set())
    assert diagnostic.sensitive is hidden


def test_long_name_is_truncated() -> None:
    (diagnostic,) = _check(plugin("x" * 100_000))
    assert len(diagnostic.message) < 200


SECRET = {"secretKeyRef": {"name": "s", "key": "k"}}


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        pytest.param(variables(X="1"), variables(Y="2"), [], id="other names"),
        pytest.param(variables(X="1"), variables(X="1"), [], id="the same value"),
        pytest.param((PluginEnvVar("X"),), variables(X=""), [], id="unset equals empty"),
        pytest.param(
            variables(X="1"),
            variables(Y="0", X="2"),
            [("PluginConflict", "warning", "q: spec.env[1].name")],
            id="another value",
        ),
        pytest.param(
            variables(X="1"),
            (PluginEnvVar("X", source=SECRET),),
            [("PluginConflict", "warning", "q: spec.env[0].name")],
            id="another source",
        ),
        pytest.param(
            (PluginEnvVar("X", source=SECRET),), (PluginEnvVar("X", source={**SECRET}),), [], id="same Secret"
        ),
        pytest.param(
            (PluginEnvVar("X", source=SECRET),),
            (PluginEnvVar("X", source={"secretKeyRef": {"name": "s", "key": "other"}}),),
            [("PluginConflict", "warning", "q: spec.env[0].name")],
            id="another key of the Secret",
        ),
        pytest.param(
            (PluginEnvVar("X", source=SECRET),),
            variables(X=""),
            [("PluginConflict", "warning", "q: spec.env[0].name")],
            id="empty value instead of a Secret",
        ),
        pytest.param(
            variables(X="a", Y="b"),
            variables(X="A", Y="b "),
            [
                ("PluginConflict", "warning", "q: spec.env[0].name"),
                ("PluginConflict", "warning", "q: spec.env[1].name"),
            ],
            id="values are compared exactly",
        ),
        pytest.param(
            variables(MY_PATH="1", gcp_project_id="2"), variables(PATHS="3"), [], id="similar names"
        ),
        pytest.param(
            (*variables(PATH="1"), *variables(PATH="2", HOME="/x", API_SERVER_KEY="y", PYTHONPATH="3")),
            (),
            [
                ("ReservedEnvName", "error", "p: spec.env[1].name"),
                ("ReservedEnvName", "error", "p: spec.env[2].name"),
                ("ReservedEnvName", "error", "p: spec.env[3].name"),
                ("ReservedEnvName", "error", "p: spec.env[4].name"),
            ],
            id="several in one plugin",
        ),
        pytest.param(
            (*variables(X="2"), *variables(X="1")),
            variables(X="1"),
            [],
            id="last definition is compared",
        ),
        pytest.param((), (*variables(X="2"), *variables(X="1")), [], id="within one plugin"),
        pytest.param(
            variables(PATH="1"),
            variables(PATH="2"),
            [
                ("ReservedEnvName", "error", "p: spec.env[0].name"),
                ("ReservedEnvName", "error", "q: spec.env[0].name"),
            ],
            id="reserved",
        ),
        pytest.param(
            variables(PLATFORM_AGENT_HOME="/x"),
            (),
            [("ReservedEnvName", "error", "p: spec.env[0].name")],
            id="the agent's home",
        ),
        pytest.param(
            (),
            variables(X="1", SESSION_KV_DB_PATH="/x"),
            [("ReservedEnvName", "error", "q: spec.env[1].name")],
            id="set by the operator",
        ),
        pytest.param(variables(GOOGLE_CHAT_RELAY_URL="x"), (), [], id="no longer set by the operator"),
    ],
)
def test_variable_diagnostics(
    first: tuple[PluginEnvVar, ...], second: tuple[PluginEnvVar, ...], expected: list[Summary]
) -> None:
    found = _check(plugin("q", env=second), plugin("p", env=first))
    assert [_summarize(diagnostic) for diagnostic in found] == expected
    assert all(diagnostic.sensitive for diagnostic in found)


def test_variable_conflict_is_reported_once() -> None:
    plugins = [plugin(name, env=variables(X=value)) for name, value in (("a", "1"), ("b", "2"), ("c", "2"))]
    (diagnostic,) = _check(*plugins)
    assert _summarize(diagnostic) == ("PluginConflict", "warning", "b: spec.env[0].name")
    assert "plugin `a`" in diagnostic.message


@pytest.mark.parametrize("name", ["PATH", "HOME", "PLATFORM_AGENT_HOME", "X"])
def test_variable_values_are_not_leaked(name: str) -> None:
    first, second = (
        plugin("p", env=variables(**{name: "s3cret-1"})),
        plugin("q", env=variables(**{name: "s3cret-2"})),
    )
    found = _check(first, second)
    assert found
    assert not [diagnostic for diagnostic in found if "s3cret" in f"{diagnostic.message}{diagnostic.hint}"]


@pytest.mark.parametrize(
    "candidate",
    [
        plugin("p", "platfrom-agent"),
        plugin("p", "other"),
        plugin("p", "nothing-like-it"),
        plugin("p", ""),
        plugin("p", "", "empty"),
    ],
)
def test_orphan_messages(candidate: AgentPlugin, snapshot: SnapshotAssertion) -> None:
    agents = {(NAMESPACE, AGENT), ("elsewhere", "other")}
    (diagnostic,) = report_orphans([candidate], agents)
    assert _summarize(diagnostic) == ("AgentNotFound", "error", "p: spec.agentRef")
    assert (diagnostic.message, diagnostic.hint) == snapshot
