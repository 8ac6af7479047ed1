"""What a probe is told when parts fail, hang or raise."""

from __future__ import annotations

import logging
import threading

import pytest

from kagent_apply.telemetry.probes import ReadinessCheck, ReadinessChecker


def _raise() -> str:
    raise RuntimeError("hunter2")


@pytest.mark.parametrize(
    ("checks", "ready", "missing", "problems"),
    [
        ([], True, {}, {}),
        ([ReadinessCheck("store", lambda: "")], True, {}, {}),
        ([ReadinessCheck("store", lambda: "no answer")], False, {"store": "no answer"}, {}),
        (
            [ReadinessCheck("substrate", lambda: "no answer", required=False)],
            True,
            {},
            {"substrate": "no answer"},
        ),
        (
            [
                ReadinessCheck("store", lambda: "no answer"),
                ReadinessCheck("ref", lambda: "gone", required=False),
            ],
            False,
            {"store": "no answer"},
            {"ref": "gone"},
        ),
        ([ReadinessCheck("store", _raise)], False, {"store": "the check failed with `RuntimeError`"}, {}),
        ([ReadinessCheck("ref", lambda: "at https://u:p@host/x")], False, {"ref": "at https://host/x"}, {}),
    ],
)
def test_only_required_checks_affect_readiness(
    checks: list[ReadinessCheck], ready: bool, missing: dict[str, str], problems: dict[str, str]
) -> None:
    found = ReadinessChecker(checks).run()
    assert (found.ready, found.missing, found.problems) == (ready, missing, problems)


def test_hanging_check_times_out_and_is_not_restarted() -> None:
    released = threading.Event()
    calls: list[int] = []

    def hang() -> str:
        calls.append(1)
        released.wait(30)
        return ""

    checks = ReadinessChecker(
        [ReadinessCheck("store", hang), ReadinessCheck("substrate", lambda: "")], timeout=0.05
    )
    for _ in range(3):
        assert checks.run().missing == {"store": "timed out after 0.05 s"}
    assert len(calls) == 1
    released.set()
    patient = ReadinessChecker(checks.checks, timeout=10)
    assert patient.run().ready


def test_checks_run_on_every_probe() -> None:
    answers = ["", "gone", ""]
    checks = ReadinessChecker([ReadinessCheck("ref", lambda: answers.pop(0))])
    assert [checks.run().ready for _ in range(3)] == [True, False, True]


def test_persistent_failure_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    answers = ["gone", "gone", "gone", "other", "", ""]
    checks = ReadinessChecker([ReadinessCheck("ref", lambda: answers.pop(0))])
    with caplog.at_level(logging.INFO, "kagent_apply"):
        for _ in range(6):
            checks.run()
    assert [(record.levelname, record.problem) for record in caplog.records] == [  # type: ignore[attr-defined]
        ("WARNING", "gone"),
        ("WARNING", "other"),
        ("INFO", ""),
    ]
