"""Decide when a remote Helm chart is downloaded, and when its copy in the user's cache will do.

A pinned version never changes, so it is downloaded only once. The download itself is in `charts.py`, whose
libraries are slow to import and which most reviews never need.
"""

from __future__ import annotations

from kagent_render.common.errors import RenderError
from kagent_render.manifests.config import OciConfig
from kagent_render.pipeline.cache import cache_key
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.sources.builds.releases import RemoteChart
from kagent_render.sources.files.checkout import BuildCache


class ChartStore:
    """Downloads each chart once, and keeps it in the user's cache."""

    def __init__(
        self, cache: BuildCache, options: RunOptions, settings: OciConfig, progress: Progress
    ) -> None:
        self._cache, self._options, self._settings, self._progress = cache, options, settings, progress
        self._results: dict[RemoteChart, bytes | RenderError] = {}

    def fetch(self, chart: RemoteChart) -> bytes:
        """Return a chart's archive, or raise `RenderError`. Both sides of a review get the same answer."""
        if chart not in self._results:
            try:
                self._results[chart] = self._load(chart)
            except RenderError as error:
                self._results[chart] = error
        if isinstance(result := self._results[chart], RenderError):
            raise result
        return result

    def _load(self, chart: RemoteChart) -> bytes:
        # Mirrors are part of the key, so that one repository's settings cannot plant a chart for another.
        settings = [dict(self._settings.mirrors), self._settings.insecure]
        key = cache_key(["chart", chart.repository, chart.name, chart.version, settings])
        is_offline = self._options.offline and not self._options.anonymous_charts
        # A range such as `0.7.x` may have a newer match by now, so we use its cached copy only offline.
        if (chart.is_pinned or is_offline) and (cached := self._cache.get(key)):
            return cached
        if is_offline:
            raise RenderError("it is not in the cache", "run the command once without `--offline`")
        from kagent_review.inventory.charts import download_chart  # slow to import

        self._progress("Downloading a Helm chart")
        archive = download_chart(chart, self._settings, anonymous=self._options.anonymous_charts)
        self._cache.put(key, archive)
        return archive
