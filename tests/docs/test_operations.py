"""The page about operations has the numbers of the program."""

from __future__ import annotations

import pytest

from kagent_apply.operations.lease import OperationLimits
from tests.docs.markdown import read_page

LIMITS = OperationLimits()
SAID = [
    ("docs/operations.md", f"with a lease in the store of {LIMITS.lease_seconds:.0f} seconds"),
    ("docs/operations.md", f"lasts {LIMITS.rpc_timeout:.0f} seconds at most"),
    ("docs/operations.md", f"up to {LIMITS.max_backoff:.0f}"),
    ("docs/decisions/061-a-lease-outlives-every-call.md", f"of which {LIMITS.workers} at a time"),
]


@pytest.mark.parametrize(("name", "said"), SAID)
def test_a_number_is_that_of_the_program(name: str, said: str) -> None:
    assert said in read_page(name)


def test_what_the_page_counts_in_words_is_so() -> None:
    assert (LIMITS.step_timeout, LIMITS.max_recovering, LIMITS.max_operations) == (120, 8, 1000)
