"""Simulate killing a replica before or after any store or driver call."""

from __future__ import annotations

from dataclasses import dataclass

from tests.apply.operations.memory_store import no_hook
from tests.apply.operations.scene import Scenario

_STEPS = {"reserve", "replace", "renew", "prepare", "create", "restrict", "resume", "suspend", "delete"}
"""Calls with side effects. A kill at any other call is equivalent to a kill between two of these."""


class Killed(BaseException):
    """The simulated process was killed."""


@dataclass
class Kill:
    """Raises `Killed` at step `at`. The moments before and after a call count as separate steps."""

    at: int
    steps: int = 0
    dead: bool = False

    def hook(self, moment: str, call: str) -> None:
        assert not self.dead, f"a killed process calls `{call}`"
        if call not in _STEPS and not (moment == "before" and call == "actor"):
            return
        self.steps += 1
        if self.steps > self.at:
            self.dead = True
            raise Killed


def arm(scenario: Scenario, kill: Kill) -> None:
    scenario.store.hook = scenario.driver.hook = kill.hook


def disarm(scenario: Scenario) -> None:
    scenario.store.hook = scenario.driver.hook = no_hook
