"""Spread manifests over files at random."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

from tests.properties.repositories import to_yaml

if TYPE_CHECKING:
    from tests.properties.manifests import Manifest


def shuffle_into_files(manifests: list[Manifest], rng: random.Random) -> dict[str, bytes]:
    """Distribute the manifests randomly over up to six files."""
    mixed = rng.sample(manifests, len(manifests))
    files: dict[str, list[Manifest]] = {}
    for manifest in mixed:
        name = f"{rng.choice('az')}{rng.randrange(3)}/ä ö.yaml"
        files.setdefault(name, []).append(manifest)
    return {name: to_yaml(contents) for name, contents in files.items()}
