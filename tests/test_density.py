"""Test the part of `make lint` that keeps code readable."""

import pytest

from scripts.check_density import find_problems


@pytest.mark.parametrize(("conditions", "lines"), [(20, []), (21, [2])])
def test_conditions_inside_expressions_count(conditions: int, lines: list[int]) -> None:
    source = f"class Rule:\n  def check(self, x):\n    return {' or '.join('x' * conditions)}"
    assert [line for line, _ in find_problems(source)] == lines


@pytest.mark.parametrize("loop", ["for x in {}: pass", "[x for x in enumerate({})]"])
def test_condition_in_a_loop_header_is_rejected(loop: str) -> None:
    assert not list(find_problems(loop.format("items")))
    assert list(find_problems(loop.format("items if ready else ()")))
