"""Hold the fake Substrate to the answers of real releases, and run the driver with the role `editor`."""

from __future__ import annotations

from pathlib import Path

from kagent_apply.backends.driver import ActorState
from tests.apply.backends.substrate.fake_v1 import V1Control
from tests.apply.backends.substrate.harness import NAME, TIMEOUT, make_harness, member, revision
from tests.apply.backends.substrate.situations import run_situations


def test_fake_gives_every_recorded_answer() -> None:
    recorded = {}
    for line in Path(__file__).with_name("recorded_answers.tsv").read_text().splitlines():
        if not line.startswith("#"):
            situation, method, *answer = line.split("\t")
            recorded[situation, method] = answer
    answers = run_situations().answers
    assert {key: answers.get(key) for key in recorded} == recorded


def test_editor_of_an_existing_atespace_can_run_an_actor() -> None:
    control = V1Control()
    make_harness(control).driver.create_templates(revision(), TIMEOUT)
    control.templates.clear()
    control.role = "editor"
    control.editor_atespaces.add(NAME.atespace)

    driver = make_harness(control).driver
    driver.create_templates(revision(), TIMEOUT)
    actor = driver.restrict(driver.create(NAME, member(), TIMEOUT), member(), TIMEOUT)
    assert driver.resume(actor, TIMEOUT).state is ActorState.RUNNING
