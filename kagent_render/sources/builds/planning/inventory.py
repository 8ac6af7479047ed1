"""List a repository's manifests, and search their text.

A large repository has thousands of manifests, and a project cares about very few of them. The projects of a
command therefore share one `Inventory`, and each applies its own exclusions only to the results of a search.
Paths are relative to the repository.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cached_property

from kagent_render.common.fs.paths import MANIFEST_SUFFIXES
from kagent_render.sources.builds.planning.includes import find_patch_files, read_kustomization
from kagent_render.sources.files.checkout import Checkout, is_kustomization
from kagent_render.sources.files.parsing import is_unrelated_json, mentions_deployer


class FileSet:
    """Some files, which are searched at most once for each word."""

    def __init__(self, checkout: Checkout, paths: Iterable[str]) -> None:
        self.paths = list(paths)
        self._checkout = checkout
        self._found: dict[str, list[str]] = {}

    def search(self, word: str) -> list[str]:
        """Return the files whose text contains a word."""
        if word not in self._found:
            encoded = word.encode()
            self._found[word] = [path for path in self.paths if encoded in self._checkout.peek(path)]
        return self._found[word]


class Inventory:
    """The manifests of a repository. Those for which `is_excluded` is true are never read."""

    def __init__(self, checkout: Checkout, is_excluded: Callable[[str], bool] = lambda _: False) -> None:
        self._checkout = checkout
        self._is_excluded = is_excluded

    @cached_property
    def manifests(self) -> FileSet:
        """The manifests and kustomizations of the whole repository, except for Helm templates."""
        return FileSet(self._checkout, filter(self._is_manifest, self._checkout.files("")))

    @cached_property
    def delivery_files(self) -> FileSet:
        """The manifests in which to look for kustomizations, and for the objects of Flux and Argo CD."""
        known = self._checkout.delivery_files
        return self.manifests if known is None else FileSet(self._checkout, filter(self._is_manifest, known))

    @cached_property
    def build_files(self) -> FileSet:
        """The files that may define a kustomization, a Flux or Argo CD object, or a Helm release."""
        return FileSet(self._checkout, filter(self._is_build_file, self.delivery_files.paths))

    @cached_property
    def patch_files(self) -> set[str]:
        """The files that the repository's kustomizations use only as patches."""
        paths = filter(is_kustomization, self.delivery_files.paths)
        return find_patch_files(self._checkout, [read_kustomization(self._checkout, path) for path in paths])

    def _is_build_file(self, path: str) -> bool:
        return is_kustomization(path) or mentions_deployer(self._checkout.peek(path))

    def _is_manifest(self, path: str) -> bool:
        return (
            (path.endswith(MANIFEST_SUFFIXES) or is_kustomization(path))
            and not self._is_excluded(path)
            and self._checkout.find_chart(path) is None
            and not (path.endswith(".json") and is_unrelated_json(self._checkout.peek(path)))
        )
