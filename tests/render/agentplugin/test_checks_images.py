"""Tests for warnings about plugin image tags, contents and dependencies."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import pytest
from syrupy.assertion import SnapshotAssertion

from kagent_render.agentplugin.checks import check_images
from kagent_render.agentplugin.model import (
    IMAGE_PROBLEMS,
    NOT_PLAIN,
    CompiledAgent,
    HermesManifest,
    ImageVolumes,
    PluginImage,
    PullFailure,
)
from kagent_render.agentplugin.status import BUILT_IN_PLUGINS
from kagent_render.common.diagnostics.model import Diagnostic, Severity, SourcePosition
from kagent_render.common.formats.document import Document
from kagent_render.manifests.hub import AgentPlugin, PlatformAgent, PluginEnvVar
from tests.sample_manifests import documents

OLD, NEW = f"sha256:{'a' * 64}", f"sha256:{'b' * 64}"
TAG = "ghcr.io/team/triage:v1"
EXACT = f"ghcr.io/team/triage@{NEW}"


def document(kind: str, name: str, image: str = "") -> Document:
    (found,) = documents(
        f"apiVersion: kubeagents.x-k8s.io/v1alpha1\nkind: {kind}\n"
        f"metadata: {{namespace: team, name: {name}}}\nspec:\n  agentRef: agent\n  image: {image}\n"
    )
    return found


def plugin(name: str = "triage", image: str = EXACT, profile: str = "", env: str = "") -> AgentPlugin:
    source = document("AgentPlugin", name, image)
    variables = (PluginEnvVar(env, "x"),) if env else ()
    return AgentPlugin(source.ref, {}, source, agent="agent", image=image, profile=profile, env=variables)


def compiled(images: Mapping[str, PluginImage], *plugins: AgentPlugin) -> CompiledAgent:
    source = document("PlatformAgent", "agent")
    agent = PlatformAgent(source.ref, {}, source)
    supported = ImageVolumes(supported=True, decided_by="annotation")
    return CompiledAgent(agent, plugins, supported, {}, "", (), (), (), images)


def image(reference: str = EXACT, digest: str = NEW, note: str = "", **manifest: object) -> PluginImage:
    details = {"ModuleMissing": note} if note else {}
    parsed = HermesManifest(**{"name": "triage", **manifest})  # type: ignore[arg-type]
    return PluginImage(reference, digest, parsed, tuple(details), details=details)


def by_reference(images: Iterable[PluginImage]) -> dict[str, PluginImage]:
    return {one.reference: one for one in images}


def check(
    images: list[PluginImage],
    *plugins: AgentPlugin,
    locked: tuple[PluginImage, ...] = (),
    current: tuple[PluginImage | PullFailure, ...] = (),
    defined: tuple[str, ...] = (),
) -> list[Diagnostic]:
    agent = compiled(by_reference(images), *plugins)
    responses = {response.reference: response for response in current}
    found = list(check_images(agent, by_reference(locked), responses, defined))
    assert all(one.field == "spec.image" and one.source == SourcePosition("0.yaml", 6, 3) for one in found)
    assert all(one.hint and not one.message.endswith(".") for one in found)
    return found


def summarize(found: list[Diagnostic]) -> list[tuple[str, str]]:
    return [(one.reason.value, one.severity.value) for one in found]


def test_valid_pinned_image_has_no_diagnostics() -> None:
    assert check([image()], plugin()) == []


def test_unresolved_image_has_no_diagnostics() -> None:
    assert check([], plugin(image=TAG), locked=(image(TAG, OLD),), current=(image(TAG),)) == []


@pytest.mark.parametrize("reference", [TAG, "ghcr.io/team/triage", "triage", "registry:5000/triage"])
def test_mutable_tag_hint_includes_digest(reference: str) -> None:
    (found,) = check([image(reference)], plugin(image=reference))
    assert (found.reason.value, found.severity) == ("ImageTagMutable", Severity.WARNING)
    assert f"`{reference}@{NEW}`" in (found.hint or "")


def test_tag_with_digest_is_accepted() -> None:
    reference = f"{TAG}@{NEW}"
    assert check([image(reference)], plugin(image=reference)) == []


@pytest.mark.parametrize(
    "rendered",
    [
        NEW,
        OLD,
    ],
)
def test_moved_tag(rendered: str, snapshot: SnapshotAssertion) -> None:
    agent = plugin(image=TAG)
    locked, current = (image(TAG, OLD),), (image(TAG, NEW),)
    (moved,) = check([image(TAG, rendered)], agent, locked=locked, current=current)
    assert (moved.reason.value, moved.severity) == ("ImageTagMoved", Severity.WARNING)
    assert (moved.message, moved.hint) == snapshot


@pytest.mark.parametrize(
    ("locked", "reason", "digest"), [((image(TAG, OLD),), "ImageTagMoved", OLD), ((), "ImageTagMutable", NEW)]
)
def test_deleted_tag_counts_as_moved_if_it_is_locked(
    locked: tuple[PluginImage, ...], reason: str, digest: str
) -> None:
    found = check([image(TAG)], plugin(image=TAG), locked=locked, current=(PullFailure(TAG, "not found"),))
    assert summarize(found) == [(reason, "warning")]
    assert f"`{TAG}@{digest}`" in (found[0].hint or "")


@pytest.mark.parametrize(
    ("locked", "current"),
    [
        ((image(TAG), image("other", OLD)), (image(TAG),)),
        ((image(TAG, OLD),), ()),
        ((), (image(TAG),)),
    ],
    ids=["the same", "not refreshed", "not locked"],
)
def test_unchanged_tag_is_reported_as_mutable(
    locked: tuple[PluginImage, ...], current: tuple[PluginImage, ...]
) -> None:
    found = check([image(TAG)], plugin(image=TAG), locked=locked, current=current)
    assert summarize(found) == [("ImageTagMutable", "warning")]


@pytest.mark.parametrize(
    ("known", "severity"),
    [
        (image(note="it has no X"), "warning"),
        (image(name="", note="it has no X"), "warning"),
        (PluginImage(EXACT, NEW, None, ("ArtifactTooLarge",)), "warning"),
        (PluginImage(EXACT, NEW, None, ("NotInspected",)), "info"),
    ],
)
def test_unexpected_or_uninspected_contents(
    known: PluginImage, severity: str, snapshot: SnapshotAssertion
) -> None:
    (found,) = check([known], plugin())
    reason = "PluginNotChecked" if known.manifest is None else "PluginImageMismatch"
    assert (found.reason.value, found.severity.value) == (reason, severity)
    assert found.message == snapshot


@pytest.mark.parametrize("known", [image(name=""), PluginImage(EXACT, NEW)])
def test_missing_name_without_note_is_accepted(
    known: PluginImage,
) -> None:
    assert check([known], plugin()) == []


@pytest.mark.parametrize(("name", "problem"), [("other", "NameInvalid"), ("triage", "FilesUnreadable")])
def test_problem_that_prevents_loading_is_an_error(name: str, problem: str) -> None:
    found = check([PluginImage(EXACT, NEW, HermesManifest(name), (problem,))], plugin())
    assert summarize(found) == [("PluginNotLoadable", "error")]
    assert IMAGE_PROBLEMS[problem] in found[0].message


@pytest.mark.parametrize(("name", "is_built_in"), [("other", False), ("agent_roster", True)])
def test_error_about_another_name_says_if_a_built_in_plugin_has_it(name: str, is_built_in: bool) -> None:
    (found,) = check([image(name=name)], plugin())
    assert f"`{name}`" in found.message
    assert ("built-in" in found.message) is is_built_in


@pytest.mark.parametrize("problem", NOT_PLAIN)
def test_image_that_is_not_plain_gets_an_advisory_warning(problem: str) -> None:
    found = check([PluginImage(EXACT, NEW, HermesManifest("triage"), (problem,))], plugin())
    assert summarize(found) == [("PluginNotChecked", "warning")]
    assert found[0].advisory


def requires(*plugins: str, env: tuple[str, ...] = ()) -> PluginImage:
    return image(requires_plugins=plugins, requires_env=env)


OTHER = f"ghcr.io/team/pubsub@{NEW}"
ADAPTER = image(OTHER, name="pubsub")
BUNDLED = (*BUILT_IN_PLUGINS, "agent_roster", "legacy_slash_commands")


@pytest.mark.parametrize("name", ["pubsub", "triage", *BUNDLED])
def test_dependency_matches_object_or_bundled_name(name: str) -> None:
    found = check([requires(name), ADAPTER], plugin(), plugin("pubsub", OTHER))
    assert "PluginDependencyMissing" not in dict(summarize(found))


@pytest.mark.parametrize(
    ("name", "beside"),
    [
        ("pubsub", []),
        ("pubsub", [plugin("pubsub", OTHER, profile="platform")]),
        ("pubsub-adapter", [plugin("pubsub", OTHER, profile="platform")]),
        ("Pubsub", [plugin("pubsub", OTHER)]),
        ("sessionstore", []),
    ],
)
def test_missing_plugin_dependency(name: str, beside: list[AgentPlugin]) -> None:
    found = check([requires(name), image(OTHER, name="pubsub-adapter")], plugin(), *beside)
    (missing,) = [one for one in found if one.reason.value == "PluginDependencyMissing"]
    assert missing.severity is Severity.WARNING
    assert f"plugin `{name}`" in missing.message
    assert "without `targetProfile`" in (missing.hint or "")


@pytest.mark.parametrize("others", [[], [PluginImage(OTHER, NEW)]], ids=["unresolved", "uninspected"])
@pytest.mark.parametrize("profile", ["", "platform"])
def test_dependency_in_the_same_profile_needs_no_inspected_image(
    profile: str, others: list[PluginImage]
) -> None:
    plugins = plugin("pubsub", OTHER, profile), plugin(profile=profile)
    found = check([requires("pubsub", "session_store"), *others], *plugins)
    assert found == []


def test_plugin_without_a_profile_is_no_dependency_for_one_with_a_profile() -> None:
    found = check([requires("pubsub")], plugin("pubsub", OTHER), plugin(profile="platform"))
    assert summarize(found) == [("PluginDependencyMissing", "warning")]


def test_every_problem_of_an_image_is_reported() -> None:
    known = image(TAG, name="other", requires_env=("TOKEN",))
    assert summarize(check([known], plugin(image=TAG))) == [
        ("ImageTagMutable", "warning"),
        ("PluginNotLoadable", "error"),
        ("PluginDependencyMissing", "warning"),
    ]


@pytest.mark.parametrize(
    ("plugins", "defined"),
    [
        ([plugin(env="TOKEN")], ()),
        ([plugin(), plugin("pubsub", OTHER, env="TOKEN")], ()),
        ([plugin(), plugin("pubsub", OTHER, profile="platform", env="TOKEN")], ()),
        ([plugin()], ("TOKEN",)),
    ],
)
def test_variable_dependency_is_met_by_any_plugin_or_operator(
    plugins: list[AgentPlugin], defined: tuple[str, ...]
) -> None:
    assert check([requires(env=("TOKEN",))], *plugins, defined=defined) == []


def test_missing_dependencies_are_reported_together(snapshot: SnapshotAssertion) -> None:
    known = requires("a", "b", env=("ONE", "TWO", "HOME"))
    (found,) = check([known], plugin(profile="platform", env="token"), defined=("HOME",))
    assert (found.message, found.hint) == snapshot


def test_shared_image_is_checked_for_each_plugin() -> None:
    found = check([image(TAG)], plugin(image=TAG), plugin("second", TAG))
    assert [(one.reason.value, one.object.name if one.object else None) for one in found] == [
        ("ImageTagMutable", "triage"),
        ("ImageTagMutable", "second"),
        ("PluginNotLoadable", "second"),
    ]
