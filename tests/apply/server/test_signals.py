"""Test that signals reach the main thread, whichever thread receives them."""

from __future__ import annotations

import signal
import threading

import pytest

from kagent_apply.server.signals import capture_signals


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGTERM, signal.SIGINT])
def test_signal_to_other_thread_wakes_main_thread(number: signal.Signals) -> None:
    with capture_signals() as received:
        received.mark_serving()
        other = threading.Timer(0.1, lambda: signal.pthread_kill(threading.get_ident(), number))
        other.start()
        assert received.next() == number
        other.join()


def test_signals_are_ordered_and_filtered() -> None:
    before = signal.signal(signal.SIGUSR1, lambda *_: None)
    try:
        with capture_signals() as received:
            received.mark_serving()
            for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGHUP, signal.SIGTERM):
                signal.raise_signal(number)
            assert [received.next() for _ in range(3)] == [signal.SIGHUP, signal.SIGHUP, signal.SIGTERM]
    finally:
        signal.signal(signal.SIGUSR1, before)


def test_handlers_are_restored() -> None:
    before = [signal.getsignal(number) for number in (signal.SIGHUP, signal.SIGTERM, signal.SIGINT)]
    wakeup = signal.set_wakeup_fd(-1)
    signal.set_wakeup_fd(wakeup)
    with capture_signals():
        pass
    assert [signal.getsignal(number) for number in (signal.SIGHUP, signal.SIGTERM, signal.SIGINT)] == before
    assert signal.set_wakeup_fd(wakeup) == wakeup
