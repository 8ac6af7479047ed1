"""Tests for plugin names, selection, image volume support and statuses."""

import pytest

from kagent_render.agentplugin.model import PullFailure
from kagent_render.agentplugin.status import (
    BUILT_IN_PLUGINS,
    admit_plugins,
    agent_image_volumes,
    detect_image_volumes,
    find_built_in,
    find_orphans,
    is_valid_name,
    normalize_name,
    orphan_statuses,
    select_plugins,
    split_version,
)
from kagent_render.manifests.hub import IMAGE_VOLUMES_ANNOTATION, AgentPlugin
from tests.render.agentplugin.agents import AGENT, NAMESPACE, Images, agent, compile_plugins, image, plugin

FAILED = {"registry.example.com/p:v1": PullFailure("registry.example.com/p:v1", "manifest unknown")}


@pytest.mark.parametrize("name", ["a", "stockout", "plugin9", "a" * 56])
def test_valid_names(name: str) -> None:
    assert is_valid_name(name)


@pytest.mark.parametrize(
    "name",
    ["", "a-b", "a_b", "my.plugin", "Stockout", "9lives", "a" * 57, "a\n", " a", "ä", "aä", "a٣", "a/b"],
)
def test_invalid_names(name: str) -> None:
    assert not is_valid_name(name)


@pytest.mark.parametrize(
    ("name", "form"),
    [
        ("my-plugin", "myplugin"),
        ("My_Plugin", "myplugin"),
        (" my plugin\n", "my plugin"),
        ("my.plugin", "my.plugin"),
        ("--__", ""),
    ],
)
def test_normalize_name(name: str, form: str) -> None:
    assert normalize_name(name) == form


@pytest.mark.parametrize(
    ("name", "built_in"),
    [
        ("hermesotel", "hermes_otel"),
        ("propened", "pr_opened"),
        ("chatmetrics", "chat_metrics"),
        ("evalruntag", "eval_run_tag"),
        ("modelidentity", "model_identity"),
        ("sessionstore", "session_store"),
        ("sessionotelbridge", "session_otel_bridge"),
        ("toolcallaudit", "tool_call_audit"),
        ("incidentcontext", "incident_context"),
        ("bootstraponboarding", "bootstrap_onboarding"),
        ("Session-Store", "session_store"),
        ("legacyslashcommands", None),
        ("agentroster", None),
        ("session.store", None),
    ],
)
def test_built_in_name_collisions(name: str, built_in: str | None) -> None:
    assert find_built_in(name) == built_in
    assert len(BUILT_IN_PLUGINS) == 10


@pytest.mark.parametrize(
    ("candidate", "selected"),
    [
        pytest.param(plugin("p", AGENT), True, id="exact"),
        pytest.param(plugin("p", ""), False, id="empty"),
        pytest.param(plugin("p", "Platform-Agent"), False, id="another case"),
        pytest.param(plugin("p", "platform-agen"), False, id="a prefix"),
        pytest.param(plugin("p", " platform-agent"), False, id="a space"),
        pytest.param(plugin("p", AGENT, "elsewhere"), False, id="another namespace"),
        pytest.param(plugin("not-valid", AGENT), True, id="validity does not matter"),
    ],
)
def test_selection_requires_same_namespace_and_exact_name(candidate: AgentPlugin, selected: bool) -> None:
    assert select_plugins(agent(), [candidate]) == ((candidate,) if selected else ())


def test_empty_agent_ref_never_matches() -> None:
    assert select_plugins(agent(name=""), [plugin("p", "")]) == ()


def test_selected_plugins_are_sorted_by_bytes() -> None:
    names = ["b", "a10", "a2", "a", "Z", "a-b", "ä"]
    selected = select_plugins(agent(), [plugin(name) for name in names])
    assert [found.name for found in selected] == ["Z", "a", "a-b", "a10", "a2", "b", "ä"]


@pytest.mark.parametrize(
    ("names", "admitted"),
    [
        (["goodplugin", "legacy-hyphen"], ["goodplugin"]),
        (["a" * 57], []),
        (["sessionstore", "toolcallaudit", "hermesotel"], []),
        (["agentroster"], ["agentroster"]),
        (["same", "same"], ["same"]),
        (["my-plugin", "myplugin"], ["myplugin"]),  # An invalid name reserves nothing.
    ],
)
def test_invalid_and_duplicate_names_are_not_admitted(names: list[str], admitted: list[str]) -> None:
    assert [found.name for found in admit_plugins([plugin(name) for name in names])] == admitted


def test_first_duplicate_is_admitted() -> None:
    first, second = plugin("same", image="one"), plugin("same", image="two")
    assert admit_plugins([first, second]) == (first,)


@pytest.mark.parametrize(
    ("candidate", "lost"),
    [
        pytest.param(plugin("p"), False, id="its agent exists"),
        pytest.param(plugin("p", "platfrom-agent"), True, id="a typing error"),
        pytest.param(plugin("p", AGENT, "elsewhere"), True, id="an agent of another namespace"),
        pytest.param(plugin("p", ""), True, id="no agent"),
        pytest.param(plugin("not-valid", "x"), True, id="validity does not matter"),
    ],
)
def test_find_orphans(candidate: AgentPlugin, lost: bool) -> None:
    assert find_orphans([candidate], {(NAMESPACE, AGENT)}) == ((candidate,) if lost else ())


def test_orphans_are_sorted() -> None:
    lost = [plugin("b", "x"), plugin("a", "x"), plugin("z", "x", "a-namespace")]
    assert [found.name for found in find_orphans(lost, set())] == ["z", "a", "b"]


@pytest.mark.parametrize(
    ("major", "minor", "supported"),
    [
        ("1", "31", False),
        ("1", "33", False),
        ("1", "34", False),
        ("1", "34+", False),
        ("1", "35", True),
        ("1", "35+", True),
        ("1", "35++", True),
        ("1", "36+", True),
        ("1", "35.2", True),
        ("1", "35.2+", True),
        ("1", "34.9", False),
        ("1+", "35", True),
        ("2", "0", True),
        ("2", "0+", True),
        ("0", "99", False),
        ("1", "+35", True),
        ("1", "-35", False),
        ("1", "035", True),
    ],
)
def test_image_volumes_require_1_35(major: str, minor: str, supported: bool) -> None:
    found = detect_image_volumes(None, major, minor)
    assert (found.supported, found.decided_by) == (supported, "kubeVersion")


@pytest.mark.parametrize(
    ("major", "minor"),
    [
        ("", ""),
        ("1", ""),
        ("", "35"),
        ("v1", "35"),
        ("1", "35-gke.1"),
        ("1", "garbled"),
        ("1", " 35"),
        ("1", "3_5"),
        ("1", "٣٥"),
        ("1", "0x23"),
        ("1", ".35"),
        ("1", "35\n"),
        ("1", "9" * 5000),
        ("9" * 20, "0"),
        ("1.0", "35"),
    ],
)
def test_invalid_version_disables_image_volumes(major: str, minor: str) -> None:
    found = detect_image_volumes(None, major, minor)
    assert (found.supported, found.decided_by) == (False, "default")


@pytest.mark.parametrize(
    ("annotation", "supported"),
    [
        ("true", True),
        ("True", True),
        ("TRUE", True),
        (" true\n", True),
        ("false", False),
        ("", False),
        ("1", False),
        ("yes", False),
        ("tru", False),
    ],
)
@pytest.mark.parametrize("minor", ["34", "35", "garbled", ""])
def test_annotation_overrides_version(annotation: str, supported: bool, minor: str) -> None:
    found = detect_image_volumes(annotation, "1", minor)
    assert (found.supported, found.decided_by) == (supported, "annotation")


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("1.35", ("1", "35")),
        ("v1.35", ("1", "35")),
        ("v1.35.2", ("1", "35.2")),
        ("1.36+", ("1", "36+")),
        ("1.35.1-gke.100", ("1", "35.1-gke.100")),
        ("v1.34.1+k3s1", ("1", "34.1+k3s1")),
        ("10.0", ("10", "0")),
        ("", ("", "")),
        ("1", ("1", "")),
        ("new", ("new", "")),
    ],
)
def test_split_version(text: str, parts: tuple[str, str]) -> None:
    assert split_version(text) == parts


@pytest.mark.parametrize("text", ["1.35", "v1.35.2", "1.36+", "1.35.1-gke.100", "1.35.0-alpha.1+abc"])
def test_common_version_formats_are_accepted(text: str) -> None:
    assert agent_image_volumes(agent(), text).supported


@pytest.mark.parametrize("text", ["new", "v1", "1,35", "1.35-gke.1"])
def test_unparsable_kube_version_is_unsupported(text: str) -> None:
    assert not agent_image_volumes(agent(), text).supported


@pytest.mark.parametrize(
    ("annotation", "version", "expected"),
    [
        (None, None, (False, "default")),
        (None, "1.34", (False, "kubeVersion")),
        (None, "1.35", (True, "kubeVersion")),
        (None, "1.34.9+k3s1", (False, "kubeVersion")),
        (None, "1.35-gke.1", (False, "default")),
        (None, "v1", (False, "default")),
        (None, "new", (False, "default")),
        ("true", None, (True, "annotation")),
        ("false", "1.36", (False, "annotation")),
    ],
)
def test_agent_image_volumes(annotation: str | None, version: str | None, expected: tuple[bool, str]) -> None:
    annotations = {} if annotation is None else {IMAGE_VOLUMES_ANNOTATION: annotation}
    found = agent_image_volumes(agent(annotations=annotations), version)
    assert (found.supported, found.decided_by) == expected


@pytest.mark.parametrize(
    ("candidate", "kube_version", "images", "reason"),
    [
        (plugin("p"), "1.35", {}, "Applied"),
        (plugin("p"), "1.35", image(plugin("p")), "Applied"),
        (plugin("p", image="registry.example.com/p:v10"), "1.35", FAILED, "Applied"),
        (plugin("p", config="agent: {}\n"), "1.35", {}, "Applied"),
        (plugin("not-valid"), "1.35", {}, "InvalidPluginName"),
        (plugin("a" * 57), "1.35", {}, "InvalidPluginName"),
        (plugin("session-store"), "1.34", {}, "InvalidPluginName"),
        (plugin("sessionstore"), "1.35", {}, "DuplicatePluginName"),
        (plugin("sessionstore"), "1.34", {}, "DuplicatePluginName"),
        (plugin("p"), "1.34", {}, "ImageVolumeUnsupported"),
        (plugin("p"), None, {}, "ImageVolumeUnsupported"),
        (plugin("p"), "1.34", FAILED, "ImageVolumeUnsupported"),
        (plugin("p"), "1.35", FAILED, "ImagePullFailed"),
    ],
)
def test_status_reason_precedence(
    candidate: AgentPlugin, kube_version: str | None, images: Images, reason: str
) -> None:
    (status,) = compile_plugins(candidate, kube_version=kube_version, images=images).statuses
    assert (status.reason, status.is_ready) == (reason, reason == "Applied")


def test_first_duplicate_is_ready() -> None:
    result = compile_plugins(plugin("same", image="one"), plugin("same", image="two"))
    assert [(status.plugin.image, status.reason) for status in result.statuses] == [
        ("one", "Applied"),
        ("two", "DuplicatePluginName"),
    ]


def test_invalid_name_causes_duplicate_status_but_plugin_is_rendered() -> None:
    result = compile_plugins(plugin("myplugin"), plugin("my-plugin"))
    assert [(status.plugin.name, status.reason) for status in result.statuses] == [
        ("my-plugin", "InvalidPluginName"),
        ("myplugin", "DuplicatePluginName"),
    ]
    assert [found.name for found in result.rendered] == ["myplugin"]
    assert [volume.name for volume in result.volumes] == ["plugin-myplugin"]


def test_statuses_are_sorted_by_name() -> None:
    result = compile_plugins(plugin("c"), plugin("not-valid"), plugin("a"), plugin("other", "another-agent"))
    assert [status.plugin.name for status in result.statuses] == ["a", "c", "not-valid"]


def test_orphan_status() -> None:
    (status,) = orphan_statuses([plugin("not-valid", "gone")])
    assert (status.is_ready, status.reason) == (False, "AgentNotFound")


def test_empty_agent_ref_gives_no_status() -> None:
    assert orphan_statuses([plugin("p", "")]) == ()
