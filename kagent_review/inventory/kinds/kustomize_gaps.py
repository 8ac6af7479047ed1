"""Report the entries of a kustomization that we had to leave out of its build.

The review runs kustomize without a network and without plugins, because a pull request controls its input. So
an entry such as `resources: [https://example.com/base?ref=v1]` is dropped, and the rest is built. The entry
may still deploy or edit agents, so it becomes a gap: a part whose changes are reported as unreviewed.

The gap also covers the *edits* that kustomize would have applied to the missing objects, such as `patches`
and `namespace`, because their effect is missing from our build too.
"""

from __future__ import annotations

import posixpath
import re
from itertools import pairwise
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.common.formats.document import as_list, as_mapping
from kagent_render.manifests.objects import get_field, is_primary
from kagent_render.sources.builds.kustomize import BuildPlan, DroppedEntry
from kagent_render.sources.files.parsing import (
    mentions_kagent,
)
from kagent_review.inventory.blobs import (
    join_texts,
)
from kagent_review.inventory.kinds.base import (
    Build,
    Source,
    names_agents,
    unsupported,
)
from kagent_review.inventory.links.references import is_agent
from kagent_review.inventory.units import (
    digest_units,
)

# The kustomization fields, in lower case, that add objects but do not edit those of a base.
_FIELDS_WITHOUT_EDITS: Final = (
    "apiversion",
    "kind",
    "metadata",
    "resources",
    "bases",
    "configmapgenerator",
    "secretgenerator",
    "generatoroptions",
    "helmglobals",
)
_PATCH_FIELDS: Final = ("patches", "patchesstrategicmerge", "patchesjson6902")


def add_dropped_entries(source: Source, plan: BuildPlan, result: Build) -> None:
    """Add a gap to `result` for each remote base, plugin, chart or missing file that we left out."""
    for error, dropped in plan.dropped.items():
        content = [dropped.value, *map(source.checkout.peek, sorted(dropped.inputs))]
        edits = list_edits(source, plan, dropped.owner.path)
        inputs = [dropped.owner.path, *dropped.inputs, *plan.patches, *plan.rewritten]
        units = _list_risky_parts(source, dropped, content, edits)
        # One missing file, in any application, keeps all of the build's kagent objects from being applied.
        blocks_kagent = error.reason is Reason.BUILD_FAILED and any(map(is_primary, result.objects))
        if blocks_kagent:
            units.append("the build fails")

        owner_text = b"\n".join(
            [dropped.owner.path.encode(), *map(source.checkout.peek, dropped.owner.inputs)]
        )
        if dropped.key == "helmcharts":
            # The chart is a source of its own, but kustomize would go on to edit its objects.
            for key, patches in pairwise(edits):
                if key in _PATCH_FIELDS:
                    result.overrides |= dict.fromkeys(digest_units(as_list(patches)), "a kustomize patch")
            if edits:
                message = "kustomize's edits to the objects of `helmCharts` are not built"
                result.gaps.append(source.make_gap(unsupported(message), edits, inputs, units))
        elif dropped.owner is plan or mentions_kagent(owner_text):
            result.gaps.append(source.make_gap(error, [content, edits], inputs, units))
        elif blocks_kagent or any(map(is_agent, result.objects)):
            # The entry belongs to another application in the same build. Adding a remote base there counts
            # as a change, but upgrading it does not.
            result.gaps.append(
                source.make_gap(error, [dropped.owner.path, _without_version(dropped)], inputs, units)
            )


def _list_risky_parts(source: Source, dropped: DroppedEntry, content: object, edits: object) -> list[object]:
    """Return the data about a dropped entry in which a change fails `--fail-on risk`."""
    is_chart = dropped.key == "helmcharts"
    is_beside_agents = not is_chart and source.context.finder.has_agents(dropped.owner)
    # A remote component or a transformer can rewrite the agents beside it.
    edits_agents = is_beside_agents and dropped.key not in (*_FIELDS_WITHOUT_EDITS, "generators")
    has_agents = any(is_agent(found) for path in dropped.inputs for found in source.checkout.documents(path))
    if has_agents or edits_agents or names_agents(join_texts(dropped.value)):
        return [edits] if is_chart else [[content, edits]]
    return [_without_version(dropped)] if is_beside_agents else []


def _without_version(dropped: DroppedEntry) -> str:
    """Return a key that is the same for `example.com/base?ref=v1.2` and `example.com/base?ref=v1.3`."""
    return re.sub(r"[\d.]+", "", str(dropped.value))


def list_edits(source: Source, plan: BuildPlan, edited_file: str) -> list[object]:
    """Return the kustomization fields that may change the objects of one file in a build.

    The list is flat. For each field it has the name in lower case, the value, and the content of the files
    that the value names, as in `["patches", [{"path": "a.yaml"}], b"kind: Agent..."]`.
    """
    edits: list[object] = []
    for path, documents in plan.rewritten.items():
        fields = as_mapping(get_field(documents, 0))
        includes_file = any(
            edited_file in build.plan.inputs for build in source.context.finder.candidates(path)
        )
        # A Component edits the objects of whichever kustomization uses it.
        if includes_file or path == plan.path or fields.get("kind") == "Component":
            for key, value in fields.items():
                if value and key not in _FIELDS_WITHOUT_EDITS:
                    edits += [key, value, *source.read_named(posixpath.dirname(path), value)]
    return edits
