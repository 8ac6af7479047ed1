"""Find the Flux HelmReleases and Argo CD Applications that install a chart from this repository.

The renderer builds a chart only with the values files in `spec.entrypoints`, so it warns about a release
that uses other values. All paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from kagent_render.common.diagnostics.model import Diagnostic, Severity
from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import Document, as_list
from kagent_render.manifests.config import EntryPoint
from kagent_render.manifests.objects import get_field
from kagent_render.sources.checkout import CHART_FILE, Checkout, resolve_path
from kagent_render.sources.deployers import find_deployers
from kagent_render.sources.parsing import mentions_agent

_OVERRIDES: Final = ("values", "valuesFrom", "postRenderers", "valuesObject", "parameters", "fileParameters")
"""The settings of Flux and Argo CD that change a chart's objects, other than values files."""


@dataclass(frozen=True, slots=True)
class Release:
    """An installation of the chart in the directory `chart`, with the values files in `values`."""

    document: Document
    chart: str
    values: tuple[str, ...]
    has_overrides: bool

    def is_built_by(self, entry: EntryPoint, checkout: Checkout) -> bool:
        """Return whether the entry point `entry` builds the same chart and values as this release."""
        if self.has_overrides or entry.kind != "helm" or checkout.to_repository(entry.path) != self.chart:
            return False
        listed = tuple(map(checkout.to_repository, entry.values))
        defaults = posixpath.join(self.chart, "values.yaml")
        # Flux's `valuesFiles` replace the chart's default values, which `helm template` always reads.
        skips_defaults = (
            self.document.ref.kind == "HelmRelease" and self.values and defaults not in self.values
        )
        if skips_defaults and checkout.exists(defaults):
            return False
        return self.values in (listed, (defaults, *listed))


def find_releases(checkout: Checkout, paths: Iterable[str]) -> Iterator[Release]:
    """Yield the releases that these files define."""
    for document in (it for path in paths for it in checkout.documents(path)):
        if document.ref.kind == "HelmRelease":
            spec = document.value.get("spec")
            source = get_field(spec, "chart", "spec")
            if get_field(source, "sourceRef", "kind") != "HelmRepository":
                chart = _resolve("", get_field(source, "chart"))
                values = [_resolve("", it) for it in as_list(get_field(source, "valuesFiles"))]
                yield from _if_local(checkout, document, chart, values, spec)
        for deployer in find_deployers(document):
            if deployer.kind == "argocd":
                chart, helm = deployer.directory, deployer.options.get("helm")
                values = [_resolve(chart or "", it) for it in as_list(get_field(helm, "valueFiles"))]
                yield from _if_local(checkout, document, chart, values, helm)


def _resolve(directory: str, name: object) -> str | None:
    """Resolve `name` against `directory`, or against the repository if it starts with `/` or `$source/`."""
    path = str(name)
    if path.startswith(("/", "$")):
        return resolve_path("", path.partition("/")[2])
    return resolve_path(directory, path)


def _if_local(
    checkout: Checkout, document: Document, chart: str | None, values: list[str | None], settings: object
) -> Iterator[Release]:
    if chart is not None and checkout.exists(posixpath.join(chart, CHART_FILE)):
        has_overrides = any(get_field(settings, name) for name in _OVERRIDES)
        yield Release(document, chart, tuple(filter(None, values)), has_overrides)


def check_releases(
    checkout: Checkout, paths: Iterable[str], entrypoints: list[EntryPoint]
) -> Iterator[Diagnostic]:
    """Warn about Helm releases that install agents with a chart or values that no entry point builds."""
    for release in find_releases(checkout, paths):
        if any(release.is_built_by(it, checkout) for it in entrypoints):
            continue
        if any(mentions_agent(checkout.peek(path)) for path in checkout.files(release.chart)):
            yield release.document.diagnostic(
                Reason.BUILD_UNSUPPORTED,
                ("kind",),
                f"this {release.document.ref.kind} installs the agents of the chart"
                f" `{checkout.to_project(release.chart)}`, but no entry point uses the same Helm values",
                hint="keep Helm values in files, and list the chart and those files in `spec.entrypoints`;"
                " with Flux, start `valuesFiles` with the chart's `values.yaml`",
                severity=Severity.WARNING,
                sensitive=True,
            )
