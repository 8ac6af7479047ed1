"""Populate a vendored store for tests."""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING

from kagent_render.artifacts.package import tree_digest
from kagent_render.artifacts.store import STORE_DIRECTORY, find_intact_digests
from kagent_render.artifacts.vendor import plan_store, read_store, write_store
from kagent_render.output.disk import DiskOutput
from kagent_render.source.readers import WorkTree

if TYPE_CHECKING:
    from pathlib import Path

    from kagent_render.api.hub import ArtifactSource
    from kagent_render.artifacts.package import Package


def vendor_package(root: Path, source: ArtifactSource, package: Package) -> str:
    """Add a package to the store of the project at `root` and return its tree digest."""
    digest, reader = tree_digest(package), WorkTree(root)
    with DiskOutput(root, STORE_DIRECTORY, max_depth=1) as directory:
        present = read_store(reader, [entry.path for entry in directory.entries()])
        present = dataclasses.replace(present, intact=find_intact_digests(reader, [digest]))
        write_store(plan_store({source: package}, present.entries.keys(), present), directory)
    return digest
