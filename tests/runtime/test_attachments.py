"""Test that images and PDFs reach the model on every engine, and that a rejected one ends nothing."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from kagent_local.conformance.model import Call
from kagent_runtime.protocol.attachments import MAX_FILES
from tests.images import PDF, ZIP, has_file, png
from tests.runtime.actors import Caller, Outcome, message
from tests.runtime.replies import answering
from tests.runtime.strict import APIS, ON_CLIS, Answer, Prompt, World, error, open_world


@pytest.fixture
def world() -> Iterator[World]:
    with open_world() as world:
        yield world


def show(actor: Caller, *files: bytes, name: str = "panel") -> Outcome:
    sent = message("Look.")
    for data in files:
        sent.parts.add(raw=data, filename=name)
    return Outcome(actor.send(sent))


def list_seen(world: World, images: list[bytes]) -> list[bytes]:
    return [image for image in images if has_file(world.last.body, image)]


def return_image(world: World, image: bytes) -> None:
    block = {"type": "image", "mimeType": "image/jpeg", "data": base64.b64encode(image).decode()}
    world.server.run = lambda *_: {"content": [block]}


@pytest.mark.parametrize("api", [*APIS, *ON_CLIS])
def test_files_reach_the_model_and_outlive_the_process(world: World, tmp_path: Path, api: str) -> None:
    own, from_tool = png(), png()
    return_image(world, from_tool)
    world.provider.script = answering(Call("read"), "Seen.", "Still.")
    with world.run(tmp_path, api) as actor:
        outcome = show(actor, own, PDF)
    assert (outcome.text, bool(outcome.notices)) == ("Seen.", api == "codex")
    assert not any(own in event.SerializeToString() for event in outcome.events)
    with world.run(tmp_path, api) as actor:
        actor.reply()
    for prompt in world.provider.prompts[-2:]:
        assert [has_file(prompt.body, data) for data in (own, from_tool, PDF)] == [True, True, api != "codex"]


@pytest.mark.parametrize("source", ["user", "tool"])
@pytest.mark.parametrize("api", ["chat", *ON_CLIS])
def test_only_the_rejected_image_is_forgotten(
    world: World, tmp_path: Path, api: str, source: str, caplog: pytest.LogCaptureFixture
) -> None:
    good, bad = png(), png()
    return_image(world, bad)

    def script(prompt: Prompt) -> Answer:
        if has_file(prompt.body, bad):
            return error(400, f"Could not process image {base64.b64encode(bad).decode()}")
        return Call("read") if prompt.text == "Read." and not prompt.results else "Hi"

    world.provider.script = script
    with world.run(tmp_path, api) as actor:
        show(actor, good)
        outcome = show(actor, bad) if source == "user" else actor.ask("Read.")
        world.provider.prompts.clear()
        if api == "claude":  # Before it is stopped, Claude Code may retry with a history of its own making.
            world.provider.violations.clear()
        actor.reply()
    assert (outcome.text, len(world.server.calls)) == ("Hi", source == "tool")
    assert "Could not process image" in str(outcome.notices)
    [prompt] = world.provider.prompts
    assert has_file(prompt.body, good)
    assert "cannot see" in str(prompt.parts)
    assert not has_file([outcome.notices, caplog.text], bad)


@pytest.mark.parametrize("failure", [error(400), error(429)], ids=["400", "429"])
def test_passing_error_loses_no_file(world: World, tmp_path: Path, failure: Answer) -> None:
    world.provider.script = answering(failure, "Hi")
    with world.run(tmp_path) as actor:
        show(actor, image := png())
    assert has_file(world.last.body, image)


def test_oldest_files_go_first_and_rarely(world: World, tmp_path: Path) -> None:
    images = [png(16) for _ in range(MAX_FILES + 3)]
    world.provider.script = lambda _: "Hi"
    with world.run(tmp_path) as actor:
        show(actor, *images[:MAX_FILES])
        assert "panel" in str(show(actor, images[-3]).notices)
        trimmed = world.last.body["messages"]
        assert not show(actor, images[-2]).notices
        assert world.last.body["messages"][: len(trimmed)] == trimmed  # The provider's cache stays valid.
        assert list_seen(world, images) == images[MAX_FILES // 2 + 1 : -1]
        world.provider.window, world.provider.overflow = len(json.dumps(world.last.body)), error(413)
        assert show(actor, images[-1]).notices
    assert list_seen(world, images) == images[-6:]
    assert len(world.last.texts("user")) == 4


def test_trimming_spares_the_files_of_the_new_message(world: World, tmp_path: Path) -> None:
    images = [png(16) for _ in range(MAX_FILES + 2)]
    world.provider.script = lambda _: "Hi"
    with world.run(tmp_path) as actor:
        show(actor, *images[:2])
        show(actor, *images[2:])
    assert list_seen(world, images) == images[2:]


@pytest.mark.parametrize("limit", [1, 4])
def test_model_with_a_limit_on_images_sees_the_newest(world: World, tmp_path: Path, limit: int) -> None:
    images = [png(16) for _ in range(limit + 2)]

    def script(prompt: Prompt) -> Answer:
        count = sum(has_file(prompt.body, image) for image in images)
        return error(400, f"At most {limit} image(s) may be provided") if count > limit else "Hi"

    world.provider.script, notices = script, []
    with world.run(tmp_path) as actor:
        for number, image in enumerate(images):
            notices += show(actor, image, name=f"shot-{number}.png").notices
            assert has_file(world.last.body, image)
    for number, image in enumerate(images):
        assert (f"shot-{number}.png" in str(notices)) != has_file(world.last.body, image)


@pytest.mark.parametrize("source", ["user", "tool"])
def test_file_above_the_quota_ends_nothing_and_displaces_nothing(
    world: World, tmp_path: Path, source: str
) -> None:
    images, large = [png(16) for _ in range(MAX_FILES)], png()
    return_image(world, large)

    def script(prompt: Prompt) -> Answer:
        if has_file(prompt.body, large):
            return error(429)
        return Call("read") if prompt.text == "Read." and not prompt.results else "Hi"

    world.provider.script = script
    with world.run(tmp_path) as actor:
        show(actor, *images)
        failed = show(actor, large) if source == "user" else actor.ask("Read.")
        assert failed.failure.reason == "MODEL_RATE_LIMITED"
        actor.reply()
    assert list_seen(world, images) == images


@pytest.mark.parametrize("api", [*APIS, *ON_CLIS])
def test_text_and_pdf_from_a_tool_reach_the_model(world: World, tmp_path: Path, api: str) -> None:
    files = {"a.json": b'{"alert": "quince"}', "b.log": "gooseberry".encode("utf-16"), "c.pdf": PDF}
    blocks = [
        {"type": "resource", "resource": {"uri": f"file:///{name}", "blob": base64.b64encode(data).decode()}}
        for name, data in files.items()
    ]
    world.server.run = lambda *_: {"content": blocks}
    world.provider.script = answering(Call("read"), "Seen.")
    with world.run(tmp_path, api) as actor:
        outcome = actor.ask()
    assert (outcome.text, len(world.server.calls)) == ("Seen.", 1)
    assert all(text in json.dumps(world.last.body) for text in ("quince", "gooseberry", "c.pdf"))
    assert has_file(world.last.body, PDF) == (api != "codex")
    assert bool(outcome.notices) == (api == "codex")


def test_sub_agent_gets_only_text(world: World, tmp_path: Path) -> None:
    world.provider.script = lambda prompt: (
        Call("helper", {"task": prompt.text}) if "helper" in prompt.tools and not prompt.results else "Hi"
    )
    with world.run(tmp_path) as actor:
        show(actor, image := png())
    assert [has_file(prompt.body, image) for prompt in world.provider.prompts] == [True, False, True]


def test_unusable_image_of_a_tool_becomes_a_note(world: World, tmp_path: Path) -> None:
    return_image(world, ZIP)
    with world.run(tmp_path) as actor:
        outcome = actor.ask("read:a")
    assert ("omitted" in outcome.text, len(outcome.notices)) == (True, 1)


@pytest.mark.process
def test_user_learns_that_codex_cannot_decode_an_image(world: World, tmp_path: Path) -> None:
    world.provider.script = lambda _: "Hi"
    with world.run(tmp_path, "codex") as actor:
        assert "cannot decode" in str(show(actor, png()[:40]).notices)
