"""Select the files that Argo CD selects. The expected results are those of `gobwas/glob` 1.0.0."""

import pytest

from kagent_render.sources.builds.planning.argocd_patterns import matches_pattern

NAMES = ["a.yaml", "b.yml", "a/b.yaml", "a/a/b.yml", "ab.yaml", "*.yaml", "a,b.yaml"]


@pytest.mark.parametrize(
    ("pattern", "selected"),
    [
        ("*.yml", ["b.yml", "a/a/b.yml"]),
        ("{a,b}/*.{yaml,yml}", ["a/b.yaml", "a/a/b.yml"]),
        ("{a,b}.{yaml,yml}", ["a.yaml", "b.yml"]),
        ("{a,{b,ab}}.y{a,}ml", ["a.yaml", "b.yml", "ab.yaml"]),
        ("{a.yaml, b.yml}", ["a.yaml"]),
        ("a,b.yaml", ["a,b.yaml"]),
        ("a?b.yaml", ["a/b.yaml", "a,b.yaml"]),
        ("[a-b].*", ["a.yaml", "b.yml"]),
        ("[!a].*", ["b.yml", "*.yaml"]),
        ("a{[,/],}b.yaml", ["a/b.yaml", "ab.yaml", "a,b.yaml"]),
        (r"\*.yaml", ["*.yaml"]),
        ("{a.yaml,b", []),
        ("[a.yaml", []),
        ("[a-bc].yaml", []),
        ("[!b-a].yaml", []),
    ],
)
def test_pattern_selects_what_argo_cd_selects(pattern: str, selected: list[str]) -> None:
    assert [name for name in NAMES if matches_pattern(name, pattern)] == selected


def test_many_lists_and_stars_are_not_expanded() -> None:
    assert matches_pattern("a" * 100, "{a,b}*" * 100)
    assert not matches_pattern("a" * 100, "{a,b}*" * 100 + "b")
