"""Propose a `kagent-render.yaml` with which the review can see more of a repository.

If a script installs kagent's chart, the review cannot see the chart's agents, and reports the script as a
gap. The user can close the gap by listing the chart in `spec.entrypoints`, and then excluding the script in
`spec.sources`. This module combines the suggestions of all gaps into one file that the user can edit and
commit.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from kagent_render.common.formats.document import as_list, as_mapping
from kagent_render.manifests.objects import get_list, is_foreign_agent
from kagent_render.manifests.redaction.display import format_sentence
from kagent_render.sources.files.rewrite import format_document
from kagent_review.inventory.gaps.remedies import KAGENT_CHART
from kagent_review.inventory.kinds.base import Gap
from kagent_review.inventory.search import Inventory
from kagent_review.inventory.view import RepositoryView

_VERSION: Final = re.compile(
    # In a command: `helm/kagent:0.7.1`, or `helm/kagent ... --version 0.7.1`.
    rb"(?i)(?:helm/kagent(?:-crds)?(?::|\s(?:[^\n]|\\\n){0,400}?--version\W)"
    # In a variable: `KAGENT_VERSION=0.7.1`.
    rb"|kagent[_-]?(?:chart[_-]?)?version"
    # In YAML: `chart: kagent`, with `version: 0.7.1` a few lines below.
    rb"|(?:chart(?:name)?\W+|helm/)kagent(?:-crds)?[\"']?\s[\s\S]{0,150}?(?:version|revision|tag)"
    rb")\W{0,12}v?(\d+\.\d+\.\d+(?:-[\w.]*\w)?)"
)
"""Matches a version of kagent's chart, or of the chart of its CRDs, which is released with it."""


def propose_config(view: RepositoryView, gaps: Sequence[Gap]) -> str:
    """Return the repository's `kagent-render.yaml` with what the remedies of `gaps` add, or ""."""
    config = view.top.config
    if config is None:
        return ""
    spec, notes = dict(as_mapping(config.document.value.get("spec"))), []
    charts = _merge_listings(gap.listing for gap in gaps if gap.listing)
    # Listing a local chart would change which agents a project with a target renders.
    if config.target:
        charts = {name: chart for name, chart in charts.items() if name == KAGENT_CHART}
    if KAGENT_CHART in charts:
        version = charts[KAGENT_CHART].get("version") or _guess_version(view.inventory)
        # Put the version directly below the chart.
        charts[KAGENT_CHART] = {"chart": KAGENT_CHART, "version": version, **charts[KAGENT_CHART]}
    if charts:
        notes.append("Edit this to match your installation. Put `--set` values in a values file.")
        spec["entrypoints"] = [
            *get_list(spec, "entrypoints"),
            *({"helm": chart} for chart in charts.values()),
        ]

    # Exclusions apply only to files, and a cluster has none.
    if view.options.stdin is None and (exclusions := _list_exclusions(gaps, charts.values())):
        notes.append("Excluded files are never reviewed. Exclude one only if its hint allows it.")
        spec["sources"] = [*get_list(spec, "sources"), *exclusions]
    text = "".join(f"# {note}\n" for note in notes) + format_document({**config.document.value, "spec": spec})
    # An address may hold a password, and a copy without it would not work.
    return text if notes and format_sentence(text) == text else ""


def _list_exclusions(gaps: Sequence[Gap], charts: Iterable[Mapping[str, object]]) -> list[str]:
    """Return a pattern for each file that is still a gap once the `charts` are listed."""
    values_files = {path for chart in charts for path in as_list(chart.get("values"))}
    patterns = []
    for gap in gaps:
        # A build's gap has a remedy of its own, but an ApplicationSet that installs kagent is like a script.
        installs_kagent = gap.listing is not None and gap.listing["chart"] == KAGENT_CHART
        if (gap.source is None or installs_kagent) and gap.path not in values_files:
            patterns.append(f"!{gap.path}")
    return patterns


def _merge_listings(listings: Iterable[Mapping[str, object]]) -> dict[object, dict[str, object]]:
    """Return one entry for each chart. A script may give its version, and another gap its values."""
    charts: dict[object, dict[str, object]] = {}
    # The listing with the most fields comes last, and wins.
    for listing in sorted(listings, key=len):
        known = charts.get(listing["chart"], {})
        charts[listing["chart"]] = {**listing, "values": listing["values"] or known.get("values", [])}
    return charts


def _guess_version(inventory: Inventory) -> str:
    """Return the version of kagent's chart that the repository names most often, or else a range."""
    versions: Counter[bytes] = Counter()
    for data in map(inventory.checkout.peek, inventory.paths):
        versions.update(_VERSION.findall(data) if b"kagent" in data.lower() else ())
    if versions:
        return versions.most_common(1)[0][0].decode()
    # kagent 1.0 has other values, and does not run the agents of kagent 0.x.
    refs = [document.ref for document in inventory.objects]
    return "0.x" if any(is_foreign_agent(ref.group, ref.kind) for ref in refs) else "*"
