"""Report the settings of kagent's own installation that we cannot read.

These settings apply to every agent. For example, the controller's `controller.yaml` decides whether agents
get a shell. If that file moved into a Secret and we said nothing, later edits of it would pass the review. So
each unreadable part becomes a gap, and an edit of a gap counts as a risk.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from itertools import product
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.values import fingerprint
from kagent_render.manifests.objects import get_field, get_list, walk_strings
from kagent_render.sources.files.checkout import (
    Checkout,
    resolve_path,
)
from kagent_render.sources.files.parsing import (
    parse_values,
)
from kagent_review.inventory.kinds.base import Gap
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.links.references import is_installation
from kagent_review.inventory.links.routes import pod_template
from kagent_review.inventory.units import (
    digest_units,
    without_tuning,
)

_SETTINGS_PATH: Final = re.compile(r"/etc/kagent/?|.*/controller\.yaml")
"""Matches a path in a container that shows that kagent's controller reads a settings file."""


def check_installer(installer: Document, checkout: Checkout) -> Iterator[Gap]:
    """Yield a gap for each chart, other than kagent's, that a configuration file of `kagent install` sets up.

    We build only kagent's chart. The others still matter: Substrate's values, for example, decide where
    traces go and how egress is enforced.
    """
    # Deleting a section restores the defaults of its chart, which is installed anyway.
    sections = {"substrate": {}, "atelet": {}, **as_mapping(installer.value.get("install"))}
    for name, section in sections.items():
        # A section for a chart is a mapping, or is empty. Any other entry is an option of the installer.
        if name == "kagent" or not isinstance(section, dict | None):
            continue
        options = dict(section or {})
        listed = [*as_list(options.pop("valuesFiles", None)), *as_list(options.pop("values_files", None))]
        files = [resolve_path(posixpath.dirname(installer.path), str(file)) or str(file) for file in listed]
        layers = []
        for file in files:
            # We cannot read a file that is not in Git, so its name stands in for its content.
            layers.append(parse_values(checkout.peek(file)) if checkout.exists(file) else file)
        yield Gap(
            installer.path,
            Reason.BUILD_UNSUPPORTED,
            f"the chart of `install.{sanitize_text(name)}` is not built",
            "read the diff of its values",
            frozenset([installer.path, *filter(checkout.exists, files)]),
            [name, options, layers],
            grants=digest_units([[name, options, *filter(None, map(without_tuning, layers))]]),
            line=installer.position(("install", name)).line,
            hides_no_ability=True,
        )


def check_settings(document: Document, graph: ObjectGraph, checkout: Checkout) -> Gap | None:
    """Return a gap if we cannot read `controller.yaml`, the settings file of kagent's controller.

    For a ConfigMap, this means that the file in it is not a YAML mapping. For one of kagent's own workloads,
    it means that a container mounts the file, but no ConfigMap that we know supplies it.
    """
    at = ("data", "controller.yaml")
    paths = {document.path}
    containers = get_list(pod_template(document), "spec", "containers")
    if document.ref.kind == "ConfigMap":
        content = parse_values(str(get_field(document.value, *at) or "").encode(errors="replace"))
        if isinstance(content, dict | None):
            return None
        problem = "is not a YAML mapping"
    elif is_installation(document) and any(map(_SETTINGS_PATH.fullmatch, walk_strings(containers))):
        if any(get_field(part.value, *at) is not None for part in graph.list_configuration(document)):
            return None
        # Parsing drops the content of a Secret, so only the raw file shows that the settings changed.
        volumes = get_list(pod_template(document), "spec", "volumes")
        files: set[str] = set()
        for name, kind in product(walk_strings(volumes), ("Secret", "ConfigMap")):
            files.update(part.path for part in graph.find(kind, document.ref.namespace, name))
        content = [volumes, *(fingerprint(checkout.read_any(path)) for path in sorted(files))]
        paths |= files
        problem = "is in a Secret or was not found"
    else:
        return None
    return Gap(
        document.path,
        Reason.SOURCE_UNREADABLE,
        f"kagent's `controller.yaml` {problem}",
        "keep the controller's settings as valid YAML in the `data` of a ConfigMap in this repository",
        frozenset(paths),
        content,
        grants=digest_units([content]),
        line=document.position(at).line,
    )
