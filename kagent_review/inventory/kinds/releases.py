"""Turn the HelmReleases, Applications and `helmCharts` entries in a repository into sources.

A Flux HelmRelease is not complete in itself. It names a HelmRepository, and may take values from a ConfigMap
that exists only after some kustomization has been built. So the search reads each release again in every
round. `ReleaseReader` remembers which objects a release looked up. As long as those are the same, it returns
the same source, which therefore keeps the result of its build.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from kagent_render.common.formats.document import Document
from kagent_render.sources.builds.releases import read_releases
from kagent_review.inventory.kinds.base import (
    BuildContext,
    Source,
)
from kagent_review.inventory.kinds.helm import HelmSource
from kagent_review.inventory.links.references import Reference


@dataclass
class _Reading:
    """The result of reading one definition: the objects that each lookup found, and the releases."""

    lookups: dict[Reference, Sequence[Document]] = field(default_factory=dict)
    sources: list[HelmSource] = field(default_factory=list)


class ReleaseReader:
    """Finds the releases in one version. It reads one again only if a build has changed what it refers to."""

    def __init__(self, context: BuildContext) -> None:
        self._context = context
        self._readings: dict[tuple[Source | None, Document], _Reading] = {}

    def read(self, definition: Document, parent: Source | None) -> list[HelmSource]:
        """Return a source for each Helm release that an object or a kustomization defines."""
        earlier, reading = self._readings.get((parent, definition)), _Reading()
        if earlier and all(self._find(parent, lookup) == found for lookup, found in earlier.lookups.items()):
            return earlier.sources

        def find(kind: str, namespace: str | None, name: str) -> Sequence[Document]:
            lookup = Reference(kind, namespace, name)
            reading.lookups[lookup] = self._find(parent, lookup)
            return reading.lookups[lookup]

        known = earlier.sources if earlier else []
        for release in read_releases(self._context.checkout, definition, find):
            names = ", ".join(dict.fromkeys(filter(None, (release.name, release.chart_name))))
            label = f"{definition.path} ({names})"
            unchanged = next((source for source in known if source.release == release), None)
            reading.sources.append(
                unchanged
                or HelmSource(self._context, label, release, parent, definition, list(reading.lookups))
            )
        self._readings[parent, definition] = reading
        return reading.sources

    def _find(self, parent: Source | None, lookup: Reference) -> list[Document]:
        """Return the copies of an object, starting with the likeliest to be deployed with a release."""
        copies = self._context.graph.find(lookup.kind, lookup.namespace, lookup.name)
        if parent is None:
            return copies
        # Another cluster's values must not stand in for values that this cluster lacks.
        if lookup.kind in ("ConfigMap", "Secret"):
            copies = [copy for copy in copies if not self._context.is_elsewhere(parent, copy)]
        return sorted(copies, key=lambda copy: self._context.closeness(parent, copy), reverse=True)
