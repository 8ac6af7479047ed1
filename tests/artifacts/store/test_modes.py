from __future__ import annotations

import pytest

from kagent_render.artifacts.package import Package, PackageFile, tree_digest
from kagent_render.artifacts.store import restore_modes

_SCRIPT = b"#!/bin/sh\nexit 0\n"
_TEXT = b"---\nname: triage\n---\n"


def _package(**modes: bool) -> Package:
    contents = {"run": _SCRIPT, "tool": b"\x7fELF\x02", "SKILL.md": _TEXT}
    return Package({name: PackageFile(data, modes.get(name, False)) for name, data in contents.items()})


ORIGINALS = {
    "programs alone may be executed": _package(run=True, tool=True),
    "nothing may be executed": _package(),
    "everything may be executed": _package(**{"run": True, "tool": True, "SKILL.md": True}),
}
LOST = {
    "all plain": _package(),
    "all programs": _package(**{"run": True, "tool": True, "SKILL.md": True}),
}


@pytest.mark.parametrize("lost", LOST.values(), ids=LOST)
@pytest.mark.parametrize("original", ORIGINALS.values(), ids=ORIGINALS)
def test_restores_lost_modes(original: Package, lost: Package) -> None:
    assert restore_modes(lost, tree_digest(original)) == original


def test_mode_guess_does_not_hide_changed_content() -> None:
    original = _package(run=True, tool=True)
    other = Package({**original.files, "run": PackageFile(_SCRIPT + b"# more\n", executable=True)})
    assert restore_modes(other, tree_digest(original)) is None


def test_unusual_modes_cannot_be_restored() -> None:
    assert restore_modes(_package(), tree_digest(_package(**{"SKILL.md": True}))) is None
