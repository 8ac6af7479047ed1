"""Populate a vendored store for tests."""

from __future__ import annotations

from pathlib import Path

from kagent_render.artifacts.store import IndexEntry, read_index
from kagent_render.manifests.hub import ArtifactSource
from kagent_render.manifests.packages.package import Package, tree_digest
from kagent_render.manifests.source_identity import source_identity, source_key
from kagent_render.pipeline.vendor import write_store
from kagent_render.sources.files.readers import WorkTree


def vendor_package(root: Path, source: ArtifactSource, package: Package) -> str:
    """Add a package to the store of the project at `root` and return its tree digest."""
    digest = tree_digest(package)
    entries = read_index(WorkTree(root)) | {source_key(source): IndexEntry(source_identity(source), digest)}
    write_store(root, entries.values(), {digest: package}, lambda *_: None)
    return digest
