"""What we know about a kustomization before we build it: the files that it needs, and what is wrong with it.

`kustomize.py` creates the plans. The plan of an overlay absorbs those of its bases, so nobody else has to
follow a kustomization's references. All paths are relative to the repository.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath
from kagent_render.common.formats.fields import get_list, walk_strings
from kagent_render.sources.builds.planning.includes import fold_fields
from kagent_render.sources.files.checkout import resolve_path


@dataclass(frozen=True, slots=True)
class Problem:
    """A reason why a kustomization cannot be built.

    Attributes:
        missing_path: The resource that does not exist, or the kustomization that cannot be read, if that is
            the reason. Agents may have been there.
        skipped_part: The included kustomization that has the problem, if it defines no agents. The build
            then goes on without that part.
    """

    error: Diagnostic
    missing_path: str | None = None
    skipped_part: BuildPlan | None = None


@dataclass(frozen=True, slots=True)
class Renaming:
    """The `namespace`, `namePrefix` and `nameSuffix` that one kustomization gives to the objects in `files`.

    A field that the kustomization does not set is empty.
    """

    files: frozenset[str]
    namespace: str
    prefix: str
    suffix: str


@dataclass(eq=False)
class BuildPlan:
    """The files that one kustomization needs, directly or indirectly, by repository path.

    Attributes:
        path: The kustomization file. It does not exist if Flux or Argo CD applies a plain directory.
        inputs: Every file that the kustomization refers to, including missing and skipped ones.
        references: Each path that is named, as (kustomization, field, path), even if it is left out.
        resources: The files that contain complete objects.
        scanned: What Flux or Argo CD picks up from a directory that has no kustomization.
        patches: The files that may contain patches, in the order of application.
        rewritten: The YAML documents that kustomize gets in place of a file's own content.
        generated: The names in `configMapGenerator` and `secretGenerator`.
        file_secrets: The names of the generated Secrets that take their data from files.
        renamings: The namespaces, prefixes and suffixes that are set, from the innermost outwards.
        transforms: False if every kustomization in the tree only lists resources.
        problems: Why the kustomization, or a part of it, cannot be built.
    """

    path: str
    inputs: set[str] = field(default_factory=set)
    references: set[tuple[str, FieldPath, str]] = field(default_factory=set)
    resources: set[str] = field(default_factory=set)
    scanned: list[str] = field(default_factory=list)
    patches: list[str] = field(default_factory=list)
    rewritten: dict[str, list[Any]] = field(default_factory=dict)
    generated: set[str] = field(default_factory=set)
    file_secrets: set[str] = field(default_factory=set)
    renamings: list[Renaming] = field(default_factory=list)
    transforms: bool = False
    problems: list[Problem] = field(default_factory=list)

    @property
    def directory(self) -> str:
        """The directory that is built."""
        return posixpath.dirname(self.path)

    @property
    def errors(self) -> list[Diagnostic]:
        """The problems that stop the whole build."""
        return [problem.error for problem in self.problems if not problem.skipped_part]

    @property
    def skipped_parts(self) -> list[BuildPlan]:
        """The included kustomizations that the build goes on without."""
        return list(dict.fromkeys(problem.skipped_part for problem in self.problems if problem.skipped_part))

    def list_generators(self, kind: str) -> Iterator[tuple[str, object]]:
        """Yield the kustomization and the entry of each generator of a "ConfigMap" or of a "Secret"."""
        for path, documents in self.rewritten.items():
            for generator in get_list(documents, 0, f"{kind.lower()}generator"):
                yield path, generator

    def list_written_names(self, built: str, file: str | None = None) -> set[str]:
        """Return the names that may become `built` in this build, such as `tools` for `prod-tools`.

        If the object's `file` is known, only the kustomizations that include that file count.
        """
        names = {built}
        for renaming in reversed(self.renamings):
            if file is None or file in renaming.files:
                names |= {name.removeprefix(renaming.prefix).removesuffix(renaming.suffix) for name in names}
        return names

    def skip(self, part: BuildPlan) -> None:
        """Record a kustomization that this one includes, but that kustomize will not be given."""
        problems = [replace(problem, skipped_part=problem.skipped_part or part) for problem in part.problems]
        self.include(
            BuildPlan(
                part.path,
                inputs=part.inputs,
                references=part.references,
                renamings=part.renamings,
                problems=problems,
            )
        )

    def include(self, other: BuildPlan) -> None:
        """Add the files and errors of a kustomization that this one includes."""
        self.inputs |= other.inputs
        self.references |= other.references
        self.resources |= other.resources
        self.rewritten |= other.rewritten
        self.generated |= other.generated
        self.file_secrets |= other.file_secrets
        self.transforms |= other.transforms
        self.patches = list(dict.fromkeys(other.patches + self.patches))
        self.renamings = list(dict.fromkeys(self.renamings + other.renamings))
        self.problems = list(dict.fromkeys(self.problems + other.problems))


def list_generator_files(kustomization: str, generator: object, option: str) -> Iterator[tuple[str, str]]:
    """Yield the key and the path of each entry in a generator's `files` or `envs`, as `option` selects."""
    for entry in walk_strings(fold_fields(generator).get(option)):
        key, _, name = entry.rpartition("=")  # A file may be given as `KEY=PATH`.
        if path := resolve_path(posixpath.dirname(kustomization), name):
            yield key or posixpath.basename(name), path
