import pytest

from kagent_render.diagnostics.wording import suggest_sorted_name

MANY = tuple(f"agent-{i:06}" for i in range(100_000))


@pytest.mark.parametrize(
    ("name", "names", "expected"),
    [
        pytest.param("pyhton", ("claude", "python"), "python", id="letters swapped"),
        pytest.param("ython", ("claude", "python"), "python", id="first letter lost"),
        pytest.param("xyz", ("claude", "python"), None, id="nothing alike"),
        pytest.param("x", (), None, id="no names"),
        pytest.param("agent-050000x", MANY, "agent-050000", id="among many"),
        pytest.param("a" * 301, ("a" * 253,), None, id="name too long"),
        pytest.param("a" * 253, ("a" * 1_000_000,), None, id="candidate too long"),
    ],
)
def test_suggests_name_from_sorted_list(name: str, names: tuple[str, ...], expected: str | None) -> None:
    assert suggest_sorted_name(name, names) == expected
