"""A test that gives up waiting says what it saw."""

import pytest

from tests.polling import wait_until


def test_accepted_value_is_returned() -> None:
    states = iter(["Queued", "Booting", "Ready"])
    assert wait_until(lambda: next(states), lambda state: state == "Ready") == "Ready"


def test_timeout_shows_the_last_value() -> None:
    with pytest.raises(TimeoutError, match="Queued"):
        wait_until(lambda: "Queued", lambda state: state == "Ready", seconds=0)
