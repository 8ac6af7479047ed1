"""Recognize Helm values for kagent that no release in the repository uses.

Many teams commit a file such as `kagent-values.yaml`, and pass it to `helm install -f` by hand. One line in
it can give every agent access to the whole cluster, so we report it as a gap: a file whose effect we cannot
tell. Values have no `kind` that would identify them. We therefore go by the file's location, its name and its
keys.
"""

from __future__ import annotations

import posixpath
import re
from dataclasses import replace
from typing import Final

from kagent_render.common.formats.document import Document, as_mapping
from kagent_render.manifests.objects import get_field, walk_fields
from kagent_render.manifests.paths import parent_paths
from kagent_render.sources.builds.releases import is_kagent_chart
from kagent_render.sources.files.checkout import CHART_FILE, is_kustomization
from kagent_render.sources.files.parsing import (
    parse_values,
)
from kagent_review.inventory.blobs import has_kagent_text
from kagent_review.inventory.gaps.remedies import (
    EXCLUDE_IT,
    KAGENT_CHART,
    LIST_THE_CHART,
)
from kagent_review.inventory.gaps.repository import SearchedRepository
from kagent_review.inventory.kinds.base import Gap
from kagent_review.inventory.units import (
    split_values,
)

_NOT_VALUES: Final = ("mkdocs.yml", "mkdocs.yaml", "_test.yaml", "Chart-template.yaml")
"""YAML files that can sit in a chart's directory but are not Helm values.

They are the documentation's settings, helm-unittest's suites, and the template of kagent's `Chart.yaml`.
"""
_KAGENT_CHART_NAME: Final = re.compile(r"kagent|kagent-tools|kmcp|(k8s|helm|istio|kgateway|promql)-agent")
"""Matches the name of kagent's chart or of a subchart. A subchart's name is also a key in the values."""
_CHART_FIELD: Final = re.compile(r"(?i)chart(\.?name|_ref)?$")
"""Matches the path of a field that names a chart, such as `spec.chart.name` or Ansible's `chart_ref`."""


def check_values_file(repository: SearchedRepository, path: str) -> Gap | None:
    """Return a gap if a file looks like Helm values that configure or mention kagent."""
    is_named_values = "values" in path.lower() and not path.startswith(".")
    if is_kagent_values(repository, path):
        units = [] if path.endswith(_NOT_VALUES) else split_values(repository.read_layers(path))
    elif is_named_values and has_kagent_text([path, repository.read_text(path)]):
        # These are the values of another chart, such as a Prometheus that scrapes kagent. Without units, an
        # edit fails `widening` but is no risk.
        units = []
    else:
        return None

    # If the path or a top-level key names kagent's chart, we can propose an entry point that builds it.
    values = parse_values(repository.read(path))
    names = [*re.split("[/.]|-values", path), *as_mapping(values)]
    listing = None
    if any(_KAGENT_CHART_NAME.fullmatch(name) for name in names):
        listing = {"chart": KAGENT_CHART, "namespace": "kagent", "values": [path]}
    remedy = f"{LIST_THE_CHART}; if nothing uses it, {EXCLUDE_IT}"
    gap = repository.make_gap(path, "nothing in the repository builds this file", remedy, units=units)
    return replace(gap, content=values, restricts=True, listing=listing)


def is_kagent_values(repository: SearchedRepository, path: str) -> bool:
    """Return whether a file looks like Helm values for kagent's chart, or for a chart with agents."""
    # A `package.json` or a kustomization can sit beside a chart without being values for it.
    if (path.endswith(".json") and "values" not in path) or is_kustomization(path):
        return False
    # Any YAML file in a chart with agents may be passed to `helm -f`. If the chart is at the top of the
    # repository, that would be every file, so we then also require "values" in the path.
    for parent in parent_paths(path):
        if (parent or "values" in path) and posixpath.join(parent, CHART_FILE) in repository.relevant_files:
            return True
    # Hidden directories hold the settings of CI and editors, which often mention kagent.
    if path.startswith("."):
        return False
    # A file that calls itself values counts if its path or its content points to kagent.
    if "values" in path.lower():
        components = path.split("/")
        if has_kagent_text(components[-2:]) or any(map(is_kagent_chart, components)):
            return True
        if repository.is_related(repository.read_text(path)):
            return True
    # Values are often named after their chart, as in `kagent.yaml` or `kagent/prod.yaml`.
    if any(map(is_kagent_chart, posixpath.splitext(path)[0].split("/")[-2:])):
        return bool(parse_values(repository.read(path)))
    # Values may be kept far from their chart, under any name. They then have only the chart's keys.
    return _has_chart_keys(repository, path)


def _has_chart_keys(repository: SearchedRepository, path: str) -> bool:
    """Return whether a file's keys are those of kagent's chart, or of a local chart with agents."""
    for document in repository.checkout.documents(path):
        keys = document.value.keys()
        if names_kagent_chart(document) or any(map(_KAGENT_CHART_NAME.fullmatch, keys)):
            return True
        # In kagent 1.0's chart, these values choose the built-in tools of all agents.
        if get_field(document.value, "config", "runtimeDefaults"):
            return True
        if keys and any(keys <= chart_keys for chart_keys in repository.chart_keys):
            return True
    return False


def names_kagent_chart(document: Document) -> bool:
    """Return whether a document of an unknown format seems to install kagent, as with `chartName: kagent`."""
    for field, text in walk_fields(document.value):
        if is_kagent_chart(text) and _CHART_FIELD.search(".".join(map(str, field))):
            # A list of versions names the chart too, but does not say where or how to install it.
            keys = [str(key) for at, _ in walk_fields(document.value) for key in at]
            says_how_to_install = any(re.search("(?i)namespace|values|release", key) for key in keys)
            return field[0] in ("spec", "chart") or says_how_to_install
    return False
