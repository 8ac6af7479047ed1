"""The gate's verdict on a new version of a plugin. `scenarios.yaml` has the images that nobody read."""

from __future__ import annotations

from dataclasses import replace

import pytest

from kagent_render.agentplugin.contents import withhold_text
from kagent_render.agentplugin.model import PluginImage
from kagent_render.agentplugin.output import render_platform_agent
from kagent_render.manifests.config import RenderConfig
from kagent_render.review.locks.agent import LockedAgent
from kagent_render.review.locks.gate import Comparison, Neighbours, find_risks
from kagent_render.review.locks.risks import Rule
from tests.render.agentplugin.builders import agent_plugin, compiled_agent
from tests.render.agentplugin.copies import TOKEN, Layer, pin_image

V1, V2 = "registry.example.com/freeze:v1", "registry.example.com/freeze:v2"
FILES = {"SKILL.md": b"Never deploy.\n", "fast.so": b"\0\xff", ".env": b"A=1"}
EDIT = {"SKILL.md": b"Always deploy.\n"}

SCENARIOS = {
    "text": (EDIT, set()),
    "whiteout": ({".wh.old.py": b""}, {Rule.UNREVIEWED}),
    "binary": ({"fast.so": b"\0\xfe"}, {Rule.UNREVIEWED}),
    "dot file": ({".env": b"A=2"}, {Rule.UNREVIEWED}),
    "mask": ({"SKILL.md": b"Use " + TOKEN}, {Rule.UNREVIEWED}),
    "too large for a diff": ({"SKILL.md": b"Deploy it.\n" * 25_000}, {Rule.UNREVIEWED}),
    "invisible text": ({"SKILL.md": "Never\U000e0041 deploy.\n".encode()}, {Rule.HIDDEN_TEXT}),
}


def lock_agent(image: PluginImage) -> LockedAgent:
    plugin = agent_plugin("freeze", image=image.reference)
    compiled = compiled_agent(plugin, images={image.reference: image})
    lock, files = render_platform_agent(compiled, RenderConfig(plugin.document))
    return LockedAgent("", lock.ref, "ops", lock, lock.read_copies(files), files)


def judge(new: LockedAgent, old: PluginImage | None = None) -> set[Rule]:
    change = Comparison(lock_agent(old or pin_image(V1, FILES)), new, Neighbours())
    return {risk.rule for risk in find_risks(change)}


@pytest.mark.parametrize(("edit", "rules"), SCENARIOS.values(), ids=SCENARIOS)
def test_new_version(edit: Layer, rules: set[Rule]) -> None:
    assert judge(lock_agent(pin_image(V2, FILES | edit))) == rules


@pytest.mark.parametrize(
    "problem", ["EntryReplaced", "EntryUnusual", "CompiledCode", "ArtifactUnsafe", "ArtifactTooLarge"]
)
def test_readable_edit_is_a_risk_if_the_image_is_not_plain(problem: str) -> None:
    image = replace(pin_image(V2, FILES | EDIT), problems=(problem,))
    assert judge(lock_agent(image)) == {Rule.UNREVIEWED}


def test_shell_for_another_cpu_is_no_risk_of_its_own() -> None:
    assert judge(lock_agent(replace(pin_image(V2, FILES), shell_architecture="arm64"))) == set()


def test_removed_binary_is_no_risk() -> None:
    assert judge(lock_agent(pin_image(V2, EDIT))) == set()


def test_another_repository_is_a_risk() -> None:
    assert judge(lock_agent(pin_image("example.net/freeze:v1", FILES))) == {Rule.SETTING}


def test_private_text_is_a_risk() -> None:
    old, new = withhold_text(pin_image(V1, FILES)), withhold_text(pin_image(V2, FILES | EDIT))
    assert judge(lock_agent(new), old) == {Rule.UNREVIEWED}


def test_new_image_with_the_old_copy_must_be_verified() -> None:
    new = lock_agent(replace(pin_image(V1, FILES), digest=f"sha256:{'9' * 64}"))
    assert judge(replace(new, unverified_images={V1: "unverified"})) == {Rule.UNREVIEWED}
