"""Tell the user how to close a gap, which is something that may deploy agents and that we cannot build.

Many gaps install kagent's chart, as `helm install kagent oci://.../kagent --version 0.7.1` does in a script.
The user can list that chart in `kagent-render.yaml`, and the review then builds it. This module has the
wording of such advice, and guesses the entry to list. A guess is only printed, and never affects a verdict.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from kagent_render.manifests.paths import MANIFEST_SUFFIXES
from kagent_render.sources.files.parsing import (
    mentions_kagent_chart,
)
from kagent_review.inventory.kinds.base import USE_THE_CLUSTER

KAGENT_CHART: Final = "oci://ghcr.io/kagent-dev/kagent/helm/kagent"
LIST_THE_CHART: Final = (
    "list the chart and its values in `spec.entrypoints` of kagent-render.yaml, or use `--cluster`"
)
EXCLUDE_IT: Final = 'add `"!PATH"` to `spec.sources` in kagent-render.yaml'
USE_MANIFESTS: Final = f"{USE_THE_CLUSTER}; if it deploys no agent, {EXCLUDE_IT}"

_VERSION: Final = re.compile(r"(?i)(?:version|revision|default)\W+v?(\d+\.\d+\.\d+[\w.-]*)")
"""Matches `--version 0.7.1`, `targetRevision: v0.7.1`, or a variable's `default = "0.7.1"`."""
_NAMESPACE: Final = re.compile(r"""(?i)(?:namespace| -n)(?:['" =:-]+|\n)(?-i:([a-z][a-z0-9-]*+))(?![._])""")
"""Matches `-n agents` or `namespace = "agents"`, but not a reference such as `namespace = var.name`."""


def propose_listing(texts: Iterable[str], files: Iterable[str]) -> dict[str, object] | None:
    """Guess the entry of `spec.entrypoints` for kagent's chart, or return None if no text names that chart.

    Args:
        texts: The commands or blocks that may install the chart.
        files: The files that they use. We take those in YAML or JSON for the chart's values.
    """
    text = next(filter(mentions_kagent_chart, texts), None)
    if text is None:
        return None
    listing: dict[str, object] = {"chart": KAGENT_CHART}
    if version := _VERSION.search(text):
        listing["version"] = version[1]
    namespace = _NAMESPACE.search(text)
    listing["namespace"] = namespace[1] if namespace else "kagent"
    listing["values"] = [file for file in sorted(files) if file.endswith(MANIFEST_SUFFIXES)]
    return listing
