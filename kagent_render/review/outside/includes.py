"""Follow the paths of deployers and kustomizations to the files that they include, without building anything.

A *deployer* is an object that tells Flux or Argo CD to apply a directory. We cannot know which URL is this
repository's, so we take every path to be one of ours.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterable, Iterator
from fnmatch import fnmatchcase
from functools import cached_property
from typing import Final

from kagent_render.common.formats.document import Document
from kagent_render.common.values import index_by
from kagent_render.manifests.objects import get_field, walk_fields, walk_keys_and_strings, walk_strings
from kagent_render.manifests.paths import parent_paths
from kagent_render.review.sides.deployed import DeployedFiles
from kagent_render.sources.builds.overlays import INCLUDE_FIELDS
from kagent_render.sources.files.checkout import CHART_FILE, is_kustomization, is_within, resolve_path

_DEPLOYER_KINDS: Final = (
    ("argoproj.io", "Application"),
    ("argoproj.io", "ApplicationSet"),
    ("kustomize.toolkit.fluxcd.io", "Kustomization"),
    ("helm.toolkit.fluxcd.io", "HelmRelease"),
)
_PLACEHOLDER: Final = re.compile(r"{{[^{}]*}}|\$\{[^}]*\}")
"""Matches a parameter of an ApplicationSet, such as `{{name}}`, or a Flux variable, such as `${NAME}`."""


def is_deployer(document: Document) -> bool:
    """Return whether an object makes Flux or Argo CD apply something."""
    return (document.ref.group, document.ref.kind) in _DEPLOYER_KINDS


class Includes:
    """What includes what in one version of a repository.

    Each directory in `outputs` counts as a single file. It need not exist, as it may be on another branch.
    """

    def __init__(self, files: DeployedFiles, outputs: Collection[str]) -> None:
        self._files = files
        self._checkout = files.checkout
        self._outputs = outputs

    def list_directories(self, deployer: Document) -> set[str]:
        """Return the directories that a deployer names, including all that match a pattern like `apps/*`."""
        directories = set()
        for path in _list_paths(deployer):
            pattern = posixpath.normpath("/" + _PLACEHOLDER.sub("*", path)).lstrip("/")
            directories.add(pattern)
            if "*" in pattern:
                known = (*self._files_below, *self._outputs)
                directories.update(directory for directory in known if fnmatchcase(directory, pattern))
        return directories

    def follow_deployer(self, deployer: Document) -> set[str]:
        """Return the files and output directories that a deployer applies."""
        words = set(walk_keys_and_strings(deployer.value.get("spec")))
        starts = []
        for directory in self.list_directories(deployer):
            files = self._files_below.get(directory, [])
            # Our Argo CD plugin is given a project, and finds the output itself.
            if "plugin" in words:
                starts += files
            # Unlike Flux, Argo CD looks into the subdirectories of plain manifests only if it is told to.
            is_flat = deployer.ref.group == "argoproj.io" and "recurse" not in words
            if is_flat and files and not self._is_built(directory):
                starts += [path for path in files if posixpath.dirname(path) == directory]
            else:
                starts.append(directory)
        return self.follow(starts)

    def follow(self, starts: Iterable[str]) -> set[str]:
        """Return the given files or directories, and all that they include, directly or not."""
        found, pending = set(), list(starts)
        while pending:
            path = pending.pop()
            if path not in found:
                found.add(path)
                pending += self._list_included(path)
        return found

    def _list_included(self, path: str) -> list[str]:
        if outputs := [output for output in self._outputs if is_within(path, output)]:
            return outputs
        if path in self._files_below:
            kustomization = self._checkout.find_kustomization(path)
            return [kustomization] if kustomization else self._files_below[path]
        # Only a path that exists counts, because a link to a place below itself leads to ever longer ones.
        for target in self._checkout.trace_links(path):
            if target in self._files.paths or target in self._files_below:
                return [target]
        included = []
        if is_kustomization(path):
            for document in self._checkout.documents(path):
                for entry in walk_strings([document.value.get(field) for field in INCLUDE_FIELDS]):
                    included.append(resolve_path(posixpath.dirname(path), entry))
        return [entry for entry in included if entry is not None]

    def _is_built(self, directory: str) -> bool:
        is_chart = posixpath.join(directory, CHART_FILE) in self._files.paths
        return is_chart or self._checkout.find_kustomization(directory) is not None

    @cached_property
    def _files_below(self) -> dict[str, list[str]]:
        return index_by((*self._files.paths, *self._outputs), parent_paths)


def _list_paths(deployer: Document) -> Iterator[str]:
    """Yield the paths in a deployer, as they are written."""
    spec = deployer.value.get("spec")
    if deployer.ref.kind == "Kustomization":
        yield str(get_field(spec, "path") or ".")
    elif deployer.ref.kind == "HelmRelease":
        if get_field(spec, "chart", "spec", "sourceRef", "kind") == "GitRepository":
            yield str(get_field(spec, "chart", "spec", "chart"))
    else:
        for field, text in walk_fields(spec):
            # A chart's values can have a `path` too, such as that of an Ingress.
            if field[-1:] != ("path",) or "helm" in field:
                continue
            if not _PLACEHOLDER.fullmatch(text):
                yield text
                continue
            # A path that is only a parameter would match everything. The generator has its values.
            for parameter, value in walk_fields(get_field(spec, "generators")):
                if parameter and str(parameter[-1]) in re.findall(r"\w+", text):
                    yield value
