"""Find the patches that give a Flux Kustomization another `path`, without running kustomize.

Clusters often share one Kustomization, and each patches it to deploy a directory of its own:

    patches:
    - target: {kind: Kustomization, name: apps}
      patch: '[{op: replace, path: /spec/path, value: ./apps/north}]'

The build shows the result, but we run only the builds that seem to lead to agents. As it is written, this one
may lead nowhere. So the graph also follows the paths that such patches state.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from kagent_render.common.formats.document import as_list
from kagent_render.common.formats.fields import get_field, get_list
from kagent_render.common.formats.yaml_reader import read_valid_yaml
from kagent_render.sources.builds.planning.includes import PATCH_FIELDS
from kagent_render.sources.builds.planning.plan import BuildPlan
from kagent_render.sources.files.checkout import Checkout, resolve_path


def list_redirects(checkout: Checkout, plan: BuildPlan) -> Iterator[tuple[str, str]]:
    """Yield the name of each object whose `spec.path` a build's patches set, with that path."""
    for kustomization, documents in plan.rewritten.items():
        for field in PATCH_FIELDS:
            for entry in get_list(documents, 0, field):
                yield from _read_entry(checkout, posixpath.dirname(kustomization), entry)


def _read_entry(checkout: Checkout, directory: str, entry: object) -> Iterator[tuple[str, str]]:
    # In `patchesStrategicMerge`, the entry itself is either a file's name or the patch.
    name = get_field(entry, "path") or entry
    file = resolve_path(directory, name) if isinstance(name, str) else None
    text = str(get_field(entry, "patch") or entry).encode()
    if file and checkout.exists(file):
        text = checkout.peek(file)
    if b"path" not in text:
        return
    for patch in read_valid_yaml(text, strict=False):
        target = get_field(entry, "target", "name") or get_field(patch.value, "metadata", "name")
        path = get_field(patch.value, "spec", "path")
        for operation in as_list(patch.value):
            if get_field(operation, "path") == "/spec/path":
                path = get_field(operation, "value")
        if isinstance(target, str) and isinstance(path, str):
            yield target, path
