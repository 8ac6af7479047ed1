from __future__ import annotations

import pytest

from kagent_render.source.config import rank_previous_outputs

_ABANDONED = [("staging/team", "rendered"), ("prod/team", "rendered"), ("prod/other", "out")]


@pytest.mark.parametrize(
    ("root", "abandoned", "expected"),
    [
        ("a", [], ()),
        ("a", [("a", "old"), ("b", "rendered")], ("a/old",)),
        ("", [("", "old")], ("old",)),
        ("x/other", _ABANDONED, ("prod/other/out", "prod/team/rendered", "staging/team/rendered")),
        ("x/prod/team", _ABANDONED, ("prod/team/rendered", "staging/team/rendered", "prod/other/out")),
        ("x", _ABANDONED, ("prod/other/out", "prod/team/rendered", "staging/team/rendered")),
    ],
)
def test_ranks_previous_outputs_by_root_then_path_suffix(
    root: str, abandoned: list[tuple[str, str]], expected: tuple[str, ...]
) -> None:
    assert rank_previous_outputs(root, abandoned) == expected
