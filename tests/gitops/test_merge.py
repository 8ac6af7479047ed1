"""Tests for merging kustomizations as sets and for conflict markers."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kagent_render.diagnostics.model import PairRef
from kagent_render.git.command import GitRunner
from kagent_render.gitops.merge import FileVersions, format_conflict, merge_kustomizations
from kagent_render.output.configmap import build_generator
from kagent_render.output.plan import generator_kustomization_text, kustomization_text

_NAMES = st.frozensets(st.sampled_from(["a", "b/c", "d-1", "e.f", "actortemplates/g.yaml"]))


def resource_list(names: object) -> bytes:
    return kustomization_text(names).encode()  # type: ignore[arg-type]


def config_map(names: object, *, substitution: bool = True, pair: str = "team/py/planner") -> bytes:
    files: frozenset[str] = frozenset(names)  # type: ignore[call-overload]
    return generator_kustomization_text(
        build_generator(PairRef(*pair.split("/")), files, substitution=substitution)
    ).encode()


@pytest.mark.parametrize("write", [resource_list, config_map])
@pytest.mark.parametrize(
    ("base", "ours", "theirs", "merged"),
    [
        ("a z", "a m z", "a c z", "a c m z"),  # a union of lines would not be sorted
        ("a b c", "a c", "a b c d", "a c d"),  # a union of lines would restore the removed entry
        ("a b c", "a c", "b c", "c"),
        ("a", "a b", "a b", "a b"),
        ("", "a", "b", "a b"),
        ("a b", "a b", "a b", "a b"),
    ],
)
def test_additions_and_removals_from_both_sides_apply(
    write: Callable[[object], bytes], base: str, ours: str, theirs: str, merged: str
) -> None:
    sides = [write(side.split()) if side else b"" for side in (base, ours, theirs)]
    assert merge_kustomizations(*sides) == write(merged.split())


def test_resources_may_become_empty_but_config_map_may_not() -> None:
    assert merge_kustomizations(resource_list("ab"), resource_list("a"), resource_list("b")) == resource_list(
        ""
    )
    assert merge_kustomizations(config_map("ab"), config_map("a"), config_map("b")) is None


@pytest.mark.parametrize("base", [True, False])
@pytest.mark.parametrize("ours", [True, False])
@pytest.mark.parametrize("theirs", [True, False])
def test_flux_substitution_is_disabled_if_either_side_disables_it(
    base: bool, ours: bool, theirs: bool
) -> None:
    sides = config_map("abc", substitution=base), config_map("ab", substitution=ours)
    merged = merge_kustomizations(*sides, config_map("abcd", substitution=theirs))
    assert merged == config_map("abd", substitution=ours and theirs)


INCOMPATIBLE = {
    "resources and a generator": (resource_list("a"), config_map("a")),
    "two pairs": (config_map("a", pair="team/py/other"), config_map("a")),
    "extra label": (
        config_map("a").replace(b"    labels:\n", b"    labels:\n      a: b\n"),
        config_map("a"),
    ),
    "malformed pair": (config_map("a").replace(b"team/py/planner", b"team/py"), config_map("a")),
    "name suffix enabled": (config_map("a").replace(b"Hash: true", b"Hash: false"), config_map("a")),
}


@pytest.mark.parametrize(("other", "original"), INCOMPATIBLE.values(), ids=INCOMPATIBLE)
@pytest.mark.parametrize("index", [0, 1, 2])
def test_incompatible_kustomizations_are_not_merged(other: bytes, original: bytes, index: int) -> None:
    sides = [original] * 3
    sides[index] = other
    assert merge_kustomizations(*sides) is None


def test_file_added_on_both_sides_is_merged() -> None:
    assert merge_kustomizations(b"", resource_list(["a"]), resource_list(["b"])) == resource_list(["a", "b"])


@pytest.mark.parametrize(
    "other",
    [
        b"resources:\n- a\n",
        resource_list(["a"]) + b"namePrefix: x\n",
        resource_list(["a", "b"]).replace(b"- a\n- b", b"- b\n- a"),
        b"\xff\xfe",
        b"<<<<<<< ours\n" + resource_list(["a"]),
    ],
)
@pytest.mark.parametrize("index", [0, 1, 2])
def test_hand_edited_kustomization_is_not_merged(other: bytes, index: int) -> None:
    sides = [resource_list(["a"])] * 3
    sides[index] = other
    assert merge_kustomizations(*sides) is None


@given(_NAMES, _NAMES, _NAMES, st.sampled_from([resource_list, lambda names: config_map({"kept", *names})]))
def test_merge_is_symmetric_and_ignores_unchanged_side(
    base: frozenset[str],
    ours: frozenset[str],
    theirs: frozenset[str],
    write: Callable[[object], bytes],
) -> None:
    first, second, third = write(base), write(ours), write(theirs)
    assert merge_kustomizations(first, second, third) == merge_kustomizations(first, third, second)
    assert merge_kustomizations(first, second, first) == second
    assert merge_kustomizations(first, second, second) == second


@pytest.mark.parametrize(
    ("base", "ours", "theirs"),
    [
        (b"a\nb\nc\n", b"a\nx\nc\n", b"a\ny\nc\n"),
        (
            b"a\nb\nc\nd\ne\nf\ng\n",
            b"x\nb\nc\nd\ne\nf\ng\n",
            b"a\nb\nc\nd\ne\nf\ny\n",
        ),  # would merge cleanly as text
        (b"", b"x\n", b"y\n"),
        (b"", b"", b"y"),
        (b"a", b"x", b"y"),
        (b"a\0", b"x\0", b"y\0"),  # Git treats these as binary
    ],
)
def test_conflict_markers_label_both_sides(tmp_path: Path, base: bytes, ours: bytes, theirs: bytes) -> None:
    sides = FileVersions(base, ours, theirs)
    text = format_conflict(GitRunner(tmp_path), sides, "ours t/r/lead", "theirs t/r/lead")
    lines = text.splitlines()
    for marker in (b"<<<<<<< ours t/r/lead", b"=======", b">>>>>>> theirs t/r/lead"):
        assert lines.count(marker) >= 1
    assert lines.index(b"<<<<<<< ours t/r/lead") < lines.index(b"=======")


def test_conflict_labels_are_escaped_and_truncated(tmp_path: Path) -> None:
    text = format_conflict(
        GitRunner(tmp_path), FileVersions(b"a\n", b"x\n", b"y\n"), "o\n=======\n\x1b", "t" * 500
    )
    assert text.splitlines().count(b"=======") == 1
    assert b"\x1b" not in text
    assert max(map(len, text.splitlines())) < 200
