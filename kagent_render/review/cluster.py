"""Compare the rendered objects in a cluster with those that the manifests in Git compile to.

Anyone who may apply an object can also compute its digests, so we compare whole specs. Content that Git does
not produce is a risk. A missing object is only a difference, because it grants nothing.
"""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterable
from typing import Any, Final

from kagent_render.common.diagnostics.text import printable
from kagent_render.common.errors import RenderError
from kagent_render.common.formats.yaml_reader import read_valid_yaml
from kagent_render.manifests.objects import get_field
from kagent_render.pipeline.options import Progress, RunOptions
from kagent_render.review.changes import EditedItem
from kagent_render.review.diff import list_errors
from kagent_render.review.model import EFFECT, RISK, Block, Consequence, Finding, Review, SideRef
from kagent_render.review.sides.loading import load_version

_KINDS: Final = ("PreparedRevision", "PreparedActorTemplate", "PreparedSkill")


def diff_cluster(base: str | None, context: str | None, options: RunOptions, progress: Progress) -> Review:
    """Compare the selected projects with the cluster of a kubeconfig context."""
    side = load_version(base, options, progress)
    compilations = [project.compilation for project in side.projects.values() if project.compilation]
    files = [data for each in compilations for agent in each.agents for data in agent.files.values()]
    expected = _index(parsed.value for data in files for parsed in read_valid_yaml(data))
    applied, blocks, findings = _index(_read_cluster(context)), [], []
    for item in sorted(expected | applied):
        spec, actual = get_field(expected.get(item), "spec"), applied.get(item)
        serving = get_field(actual, "status", "servingRevision")
        if actual is None:
            blocks.append(Block(item, "-", consequences=[Consequence(EFFECT, "is missing from the cluster")]))
        elif spec is None and item.kind != _KINDS[0]:
            continue  # A template or skill that no lock names never runs.
        elif actual.get("spec") != spec or (serving and serving != get_field(spec, "revision")):
            text = "has or serves a `spec` that Git does not produce"
            blocks.append(Block(item, "~", consequences=[Consequence(RISK, text, "unreviewed")]))
            findings.append(Finding("unreviewed", f"{item.title} {text}", "", 0, item))
    errors = tuple(list_errors(side))
    return Review(side.ref, SideRef("the cluster"), (), blocks, findings, len(side.agents), errors)


def _index(objects: Iterable[Any]) -> dict[EditedItem, Any]:
    return {
        EditedItem(found["kind"], found["metadata"]["name"], found["metadata"]["namespace"]): found
        for found in objects
        if get_field(found, "kind") in _KINDS
    }


def _read_cluster(context: str | None) -> list[Any]:
    resources = ",".join(f"{kind.lower()}s.render.kagent.dev" for kind in _KINDS)
    command = ["kubectl", *([f"--context={context}"] if context else []), "get", resources, "-A", "-ojson"]
    try:
        return list(json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)["items"])  # noqa: S603
    except (OSError, subprocess.CalledProcessError) as error:
        raise RenderError(f"cannot read the cluster: {printable(str(error))}") from None
