"""The programs to measure: those of this checkout, or those of another commit."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import yaml

from bench.measure import run


@dataclass(frozen=True, slots=True)
class Installation:
    """A checkout, and the `bin` directory of a virtual environment in which it is installed."""

    source: Path
    programs: Path

    @property
    def python(self) -> Path:
        return self.programs / "python"

    @property
    def kagent_render(self) -> Path:
        return self.programs / "kagent-render"

    @property
    def kagent_apply(self) -> Path:
        return self.programs / "kagent-apply"

    def list_shipped_settings(self) -> set[str]:
        """Return the settings in this checkout's manifests, by their names in `Settings`."""
        shipped = yaml.safe_load((self.source / "kustomize/apply/settings.yaml").read_text())
        return {name.replace("-", "_") for name in shipped}

    def select_known(self, settings: Mapping[str, object]) -> dict[str, object]:
        """Return some settings without those that our manifests have gained since, which it would refuse."""
        newer = CURRENT.list_shipped_settings() - self.list_shipped_settings()
        return {name: value for name, value in settings.items() if name not in newer}


CURRENT = Installation(Path(__file__).parents[1], Path(sys.executable).parent)


def install_revision(revision: str, directory: Path) -> Installation:
    """Install a commit of this repository into an empty directory, with its own locked dependencies.

    Raises:
        RuntimeError: Git does not know the revision, or the installation failed.
    """
    archive, source = directory / "source.tar", directory / "source"
    run("git", "archive", "--prefix=source/", f"--output={archive}", revision, directory=CURRENT.source)
    run("tar", "--extract", "--file", archive, directory=directory)
    # Builds of Python differ by a fifth in speed, so both commits use the same one.
    run("make", ".venv/.ready", f"PYTHON={CURRENT.python.resolve()}", directory=source)
    return Installation(source, source / ".venv/bin")
