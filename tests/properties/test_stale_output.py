"""`check` notices every edit that affects the output."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.properties.everything import (
    RELATED,
    RELATED_SETTINGS,
    edited,
    objects,
)
from tests.properties.repositories import CONFIG, check, one_file_each, render, write

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from pathlib import Path

    from tests.properties.manifests import Manifest


def assert_stale(root: Path, manifests: list[Manifest], config: Mapping[str, Any]) -> None:
    before = render(write(root, one_file_each(objects()), CONFIG))
    write(root, one_file_each(manifests), config)
    assert check(root).status == 1
    assert render(root) != before


@pytest.mark.parametrize("edit", RELATED.values(), ids=RELATED)
def test_manifest_edit_makes_the_output_stale(tmp_path: Path, edit: Callable[[list[Manifest]], None]) -> None:
    assert_stale(tmp_path, edited(edit), CONFIG)


@pytest.mark.parametrize("setting", RELATED_SETTINGS.values(), ids=RELATED_SETTINGS)
def test_config_edit_makes_the_output_stale(tmp_path: Path, setting: dict[str, Any]) -> None:
    config = {**CONFIG, "spec": {**CONFIG["spec"], **setting}}
    assert_stale(tmp_path, objects(), config)


def test_reverting_an_edit_restores_the_output(tmp_path: Path) -> None:
    before = render(write(tmp_path, one_file_each(objects())))
    for edit in RELATED.values():
        render(write(tmp_path, one_file_each(edited(edit))))
    assert render(write(tmp_path, one_file_each(objects()))) == before
