"""Decide whether the agents in a directory fit into one project, or need one for each environment.

A project has one lock for each agent. If `overlays/staging` and `overlays/prod` both deploy `ops/medic`, with
different models, one project cannot describe both. We say that these entry points *conflict*, and give them
the projects `environments/staging` and `environments/prod`. We go by what the entry points build. Their paths
serve only to name the projects, and to choose among several that an entry point would fit into.
"""

from __future__ import annotations

import itertools
import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import replace

from kagent_render.common.diagnostics.printable import printable
from kagent_render.common.errors import RenderError
from kagent_render.manifests.config import EntryPoint
from kagent_render.manifests.objects import find_used_names, is_primary, is_used


def group_environments(entrypoints: Sequence[EntryPoint]) -> dict[str, list[EntryPoint]]:
    """Map the directory of each project to create to its entry points. Without conflicts, the only key is "".

    An entry point that conflicts with no other goes into every project, because it may define shared models
    or servers.
    """
    groups: list[list[EntryPoint]] = []
    shared = []
    outermost = list(merge_nested(entrypoints))
    for entry in outermost:
        if _fits(entry, outermost):
            shared.append(entry)
        elif fitting := [group for group in groups if _fits(entry, group)]:
            # `billing/prod` fits with both `shop/staging` and `shop/prod`, and joins the more similar path.
            words = set(_list_path_words(entry))
            max(fitting, key=lambda group: len(words.intersection(_list_path_words(group[0])))).append(entry)
        else:
            groups.append([entry])

    projects: dict[str, list[EntryPoint]] = {}
    for number, group in enumerate(groups, start=1):
        # A project is named after the first part of its path that no other has, such as `prod`.
        taken = {word for other in groups if other is not group for word in _list_path_words(other[0])}
        name = next((word for word in _list_path_words(group[0]) if word not in taken), f"env-{number}")
        projects[f"environments/{name}"] = [*group, *shared]
    return projects or {"": shared}


def check_separable(entrypoints: Sequence[EntryPoint]) -> None:
    """Raise `RenderError` if conflicting entry points cannot get separate projects in this directory."""
    pairs = [pair for pair in itertools.combinations(merge_nested(entrypoints), 2) if _conflict(*pair)]
    for one, other in pairs:
        # `spec.entrypoints` names files, so it cannot separate two Flux or Argo CD objects in one file.
        if one.path == other.path and one.label != other.label and one.kind != "helm":
            raise RenderError(
                printable(f"`{one.label}` and `{other.label}` define the same objects differently"),
                "give each environment a separate file, then run `kagent-render init` again; if one is for"
                " another repository, write `kagent-render.yaml` yourself, list your own builds in"
                " `spec.entrypoints`, and exclude that object's file in `spec.sources`",
            )
    # New projects would be inside the directory that is deployed, and so be deployed with it.
    if pairs and any(map(is_outside, entrypoints)):
        labels = ", ".join(dict.fromkeys(f"`{entry.label}`" for pair in pairs for entry in pair))
        raise RenderError(
            printable(f"several entry points deploy this directory with different results: {labels}"),
            "run `kagent-render init` at the top of the repository to create one project per environment",
        )


def is_outside(entry: EntryPoint) -> bool:
    """Return whether an entry point is defined outside the directory in which `init` runs."""
    return entry.path.startswith("../")


def merge_nested(entrypoints: Sequence[EntryPoint]) -> Iterator[EntryPoint]:
    """Merge each entry point with the Flux Kustomizations and Argo CD Applications that it deploys.

    The configuration must list the parent, because a parent can pass patches and variables to its children.
    Children that define the same object differently are yielded separately instead. In `entrypoints`,
    children must directly follow their parent.
    """
    families: list[list[EntryPoint]] = []
    for entry in entrypoints:
        if families and any(entry.path in outer.inputs for outer in families[-1]):
            families[-1].append(entry)
        else:
            families.append([entry])
    for family in families:
        if any(itertools.starmap(_conflict, itertools.combinations(family, 2))):
            yield from (entry for entry in family if any(map(is_primary, entry.documents)))
        else:
            yield replace(
                family[0], documents=tuple(document for entry in family for document in entry.documents)
            )


def _fits(entry: EntryPoint, others: Sequence[EntryPoint]) -> bool:
    return not any(_conflict(entry, other) for other in others)


def _conflict(one: EntryPoint, other: EntryPoint) -> bool:
    """Return whether two entry points have different definitions of an object that agents may use."""
    used = find_used_names((*one.documents, *other.documents))
    values = {document.ref: document.value for document in one.documents if is_used(document, used)}
    return one is not other and any(
        values.get(document.ref, document.value) != document.value for document in other.documents
    )


def _list_path_words(entry: EntryPoint) -> list[str]:
    """Return `["clusters", "prod"]` for the entry point `../clusters/prod.yaml`."""
    words = []
    # The releases of one chart differ in their values files, such as `values-prod.yaml`.
    for path in (entry.path, *entry.values):
        words += posixpath.splitext(path)[0].split("/")
    return [word.removeprefix("values-") for word in words if not word.startswith(".")]
