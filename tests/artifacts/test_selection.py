from __future__ import annotations

import pytest

from kagent_render.artifacts.errors import ArtifactError
from kagent_render.artifacts.package import LockedContent, PinnedSelection
from kagent_render.diagnostics.reasons import Reason

FAILURE = ArtifactError(Reason.ARTIFACT_UNAVAILABLE_OFFLINE, "unavailable")
A = PinnedSelection("sha256:a", {"a": "sha256:1"}, ("practices", None))
A_AND_B = PinnedSelection("sha256:ab", {"a": "sha256:1", "b": "sha256:2"}, ("practices", None))
OTHER_A = PinnedSelection("sha256:A", {"a": "sha256:3"}, ("practices", None))
OTHER_A_AND_B = PinnedSelection("sha256:AB", {"a": "sha256:3", "b": "sha256:2"}, ("practices", None))
OTHER_B = PinnedSelection("sha256:B", {"b": "sha256:4"}, ("practices", None))
STANDALONE = PinnedSelection("sha256:a", {"a": "sha256:9"})


@pytest.mark.parametrize(
    ("pinned", "expected"),
    [
        pytest.param([A], A, id="the same selection"),
        pytest.param([A_AND_B, A, OTHER_B], A, id="compatible selections"),
        pytest.param([A, STANDALONE], A, id="plugin and standalone skill"),
        pytest.param([], None, id="nothing"),
        pytest.param([A_AND_B], None, id="more"),
        pytest.param([STANDALONE], None, id="standalone skill only"),
        pytest.param([A, OTHER_A], None, id="conflicting tree digests"),
        pytest.param([A, OTHER_A_AND_B], None, id="conflicting skill digests"),
    ],
)
def test_uses_locked_selection_only_if_locks_agree(
    pinned: list[PinnedSelection], expected: PinnedSelection | None
) -> None:
    assert LockedContent(FAILURE, tuple(pinned)).find_selection(["a"], plugin=True) == expected


@pytest.mark.parametrize(
    ("pinned", "expected"),
    [
        ([A, A_AND_B, OTHER_B, STANDALONE], None),
        ([A, OTHER_A], ("sha256:a", "sha256:A")),
        ([A, OTHER_A_AND_B], ("sha256:1", "sha256:3")),
        ([A_AND_B, OTHER_A_AND_B], ("sha256:1", "sha256:3")),
    ],
)
def test_conflict_returns_both_digests(
    pinned: list[PinnedSelection], expected: tuple[str, str] | None
) -> None:
    assert LockedContent(FAILURE, tuple(pinned)).find_conflict(["a"], plugin=True) == expected
