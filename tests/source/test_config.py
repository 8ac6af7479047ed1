"""Finding project roots and their previous output directories."""

from __future__ import annotations

import pytest

from kagent_render.fs import MemoryFiles
from kagent_render.source.config import find_roots, rank_previous_outputs

ROOTS = ["apps/one", "apps/one/nested", "apps/two", "apps/.hidden"]

_ABANDONED = [("staging/team", "rendered"), ("prod/team", "rendered"), ("prod/other", "out")]
TREE = MemoryFiles(
    {f"{root}/kagent-render.yaml": b"" for root in ROOTS} | {"docs/a.md": b"", "apps/x.yaml": b""}
)


@pytest.mark.parametrize(
    ("directory", "roots"),
    [
        ("apps/one", ["apps/one"]),
        ("apps/one/deep/down", ["apps/one"]),
        ("apps/one/nested", ["apps/one/nested"]),
        ("apps/one/nested/deep", ["apps/one/nested"]),
        ("apps", ["apps/one", "apps/one/nested", "apps/two"]),
        ("", ["apps/one", "apps/one/nested", "apps/two"]),
        ("docs", []),
        ("absent", []),
        ("apps/.hidden", ["apps/.hidden"]),
    ],
)
def test_finds_nearest_root_above_or_all_roots_below(directory: str, roots: list[str]) -> None:
    assert find_roots(TREE, directory) == tuple(roots)


def test_top_directory_can_be_a_root() -> None:
    tree = MemoryFiles({"kagent-render.yaml": b"", "a/kagent-render.yaml": b""})
    assert find_roots(tree) == ("",)
    assert find_roots(tree, "b/c") == ("",)
    assert find_roots(tree, "a") == ("a",)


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
