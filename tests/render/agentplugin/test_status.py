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
    volume_name,
)
from kagent_render.manifests.hub import IMAGE_VOLUMES_ANNOTATION, AgentPlugin
from tests.render.agentplugin.agents import AGENT, NAMESPACE, Images, agent, compile_plugins, image, plugin

NAME = (
    "Plugin name '{}' must start with a lowercase letter and contain only lowercase letters and digits"
    " (max 56 characters)."
)
TAKEN = "Plugin name '{}' collides with built-in or already registered plugin."
UNSUPPORTED = (
    "Kubernetes version does not support ImageVolumeSource (requires 1.35+)."
    " OCI volume for agent platform-agent was not mounted."
)
APPLIED = "Plugin successfully applied to agent platform-agent."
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
    assert len(BUILT_IN_PLUGINS) == 6


@pytest.mark.parametrize(
    ("name", "volume"),
    [
        ("myplugin", "plugin-myplugin"),
        ("a" * 56, "plugin-" + "a" * 56),
        # The suffix is the start of the name's SHA-256.
        ("a" * 57, "plugin-" + "a" * 47 + "-f13b2d72"),
        ("a" * 200, "plugin-" + "a" * 47 + "-c2a908d9"),
    ],
)
def test_volume_name_is_at_most_63_characters(name: str, volume: str) -> None:
    assert volume_name(name) == volume
    assert len(volume) <= 63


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
    ("candidate", "kube_version", "images", "reason", "message"),
    [
        pytest.param(plugin("p"), "1.35", {}, "Applied", APPLIED, id="applied"),
        pytest.param(plugin("p"), "1.35", image(plugin("p")), "Applied", APPLIED, id="applied, pinned"),
        pytest.param(
            plugin("not-valid"), "1.35", {}, "InvalidPluginName", NAME.format("not-valid"), id="hyphen"
        ),
        pytest.param(plugin("a" * 57), "1.35", {}, "InvalidPluginName", NAME.format("a" * 57), id="too long"),
        pytest.param(
            plugin("sessionstore"),
            "1.35",
            {},
            "DuplicatePluginName",
            TAKEN.format("sessionstore"),
            id="built-in",
        ),
        pytest.param(plugin("p"), "1.34", {}, "ImageVolumeUnsupported", UNSUPPORTED, id="old cluster"),
        pytest.param(plugin("p"), None, {}, "ImageVolumeUnsupported", UNSUPPORTED, id="unknown cluster"),
        pytest.param(
            plugin("p"),
            "1.35",
            FAILED,
            "ImagePullFailed",
            "Plugin image 'registry.example.com/p:v1' could not be pulled, which is blocking agent"
            " platform-agent from starting: manifest unknown",
            id="no image",
        ),
        pytest.param(
            plugin("session-store"),
            "1.34",
            {},
            "InvalidPluginName",
            NAME.format("session-store"),
            id="an invalid name before a taken one",
        ),
        pytest.param(
            plugin("sessionstore"),
            "1.34",
            {},
            "DuplicatePluginName",
            TAKEN.format("sessionstore"),
            id="a taken name before image volumes",
        ),
        pytest.param(
            plugin("p"),
            "1.34",
            FAILED,
            "ImageVolumeUnsupported",
            UNSUPPORTED,
            id="image volumes before images",
        ),
        pytest.param(
            plugin("p", image="registry.example.com/p:v10"),
            "1.35",
            FAILED,
            "Applied",
            APPLIED,
            id="v10 is not v1",
        ),
        pytest.param(
            plugin("p", config="agent: {}\nlogging: {}\nplatforms: {}\n"),
            "1.35",
            {},
            "Applied",
            f"{APPLIED} Ignored config key(s) outside the allowed subtrees [approvals, platforms,"
            " platform_toolsets]: agent, logging.",
            id="dropped keys",
        ),
        pytest.param(
            plugin("p", config="agent: {}\n"),
            "1.34",
            {},
            "ImageVolumeUnsupported",
            UNSUPPORTED,
            id="degraded",
        ),
    ],
)
def test_status_reason_precedence(
    candidate: AgentPlugin, kube_version: str | None, images: Images, reason: str, message: str
) -> None:
    (status,) = compile_plugins(candidate, kube_version=kube_version, images=images).statuses
    assert (status.reason, status.message) == (reason, message)
    assert status.phase == ("Ready" if reason == "Applied" else "Degraded")
    assert status.is_ready is (reason == "Applied")
    assert status.target_agents == (AGENT,)


@pytest.mark.parametrize("config", ["a: [", "a:\n\tb: 1", "- a", "text", "5", "platforms: .nan"])
def test_invalid_config_is_noted_in_ready_message(config: str) -> None:
    (status,) = compile_plugins(plugin("p", config=config)).statuses
    assert status.is_ready
    assert status.message.startswith(f"{APPLIED} spec.config is not valid YAML and was ignored: ")
    assert status.message.endswith(".")


@pytest.mark.parametrize(
    "config", ["", "# c", "~", "platforms: {a: 1}\n---\nagent: 1", "approvals: {mode: off}"]
)
def test_valid_config_adds_no_note(config: str) -> None:
    (status,) = compile_plugins(plugin("p", config=config)).statuses
    assert (status.is_ready, status.message) == (True, APPLIED)


def test_annotation_and_version_give_same_message() -> None:
    off = agent(annotations={IMAGE_VOLUMES_ANNOTATION: "false"})
    (status,) = compile_plugins(plugin("p"), of=off).statuses
    assert (status.reason, status.message) == ("ImageVolumeUnsupported", UNSUPPORTED)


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


@pytest.mark.parametrize(
    ("known", "targets"),
    [
        ((), (AGENT,)),
        ((AGENT,), (AGENT,)),
        (("former",), ("former", AGENT)),
        ((AGENT, "former"), (AGENT, "former")),
    ],
)
@pytest.mark.parametrize("name", ["p", "not-valid"])
def test_agent_is_appended_to_target_agents_once(
    name: str, known: tuple[str, ...], targets: tuple[str, ...]
) -> None:
    (status,) = compile_plugins(plugin(name, target_agents=known)).statuses
    assert status.target_agents == targets


@pytest.mark.parametrize("generation", [None, 1, 7])
def test_observed_generation(generation: int | None) -> None:
    (status,) = compile_plugins(plugin("p", generation=generation)).statuses
    assert status.observed_generation == generation


def test_orphan_status() -> None:
    lost = plugin("not-valid", "gone", generation=3, target_agents=("gone",))
    (status,) = orphan_statuses([lost])
    assert (status.phase, status.reason, status.target_agents) == ("Degraded", "AgentNotFound", None)
    assert status.observed_generation == 3
    assert status.message == (
        "No PlatformAgent named 'gone' exists in namespace 'kubeagents-system';"
        " this plugin is not applied to any agent."
    )


def test_empty_agent_ref_gives_no_status() -> None:
    assert orphan_statuses([plugin("p", "")]) == ()


@pytest.mark.parametrize("cause", ["{agent}", "100% {0}", "'quoted'"])
def test_pull_error_is_not_treated_as_format_string(cause: str) -> None:
    found = plugin("p")
    (status,) = compile_plugins(found, images={found.image: PullFailure(found.image, cause)}).statuses
    assert status.message.endswith(f"from starting: {cause}")
