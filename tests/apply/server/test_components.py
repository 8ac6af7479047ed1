"""Test the server's readiness checks."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

import pytest

from kagent_apply.model.errors import DriverDeniedError, DriverUnavailableError
from kagent_apply.server.components import readiness_checks
from kagent_apply.store.interface import StoreError

SUMMARY = "`GetActorTemplate` ended with `UNAVAILABLE`"


@dataclass
class Pingable:
    """A store or driver whose `ping` raises `error`, if set."""

    error: Exception | None = None

    def ping(self, _timeout: float = 0) -> None:
        if self.error:
            raise self.error


class Healthy:
    """Stands in for healthy operations."""

    draining = False


DETAIL = "10.0.0.1:443 does not answer"


@pytest.mark.parametrize(
    ("store", "substrate", "missing", "problems"),
    [
        (None, None, {}, {}),
        (StoreError("the store does not answer"), None, {"database": "the store does not answer"}, {}),
        (None, DriverUnavailableError(SUMMARY, "", DETAIL), {}, {"substrate": SUMMARY}),
        (
            None,
            DriverDeniedError(SUMMARY, "", DETAIL),
            {},
            {"substrate": SUMMARY},
        ),
    ],
)
def test_readiness_omits_substrate_error_text(
    store: Exception | None, substrate: Exception | None, missing: Any, problems: Any
) -> None:
    healthy: Any = Healthy()
    parts: tuple[Any, Any] = (Pingable(store), Pingable(substrate))
    found = readiness_checks(*parts, healthy).run()
    assert (found.missing, found.problems) == (missing, problems)
