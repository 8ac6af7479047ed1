"""Stop a build as soon as it is clear that one of its manifests is far too large.

The compiler applies the limits of `manifests/sizes.py` to what a build prints. But if a log of 25 MB has been
saved as a prompt, kustomize or Helm first needs several seconds and over 1 GiB of memory. So we also measure
their input. Another application's dashboards must not stop the agents, so a ConfigMap counts only if an agent
clearly uses it. A text in a patch or in Helm values always counts, as only the build can say where it goes.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace

from kagent_render.common.diagnostics.model import Diagnostic, FieldPath, SourcePosition
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.fields import walk_fields
from kagent_render.manifests.objects import find_used_names, is_primary, is_used
from kagent_render.manifests.sizes import MAX_MANIFEST_LENGTH, check_size, report_length
from kagent_render.sources.builds.planning.graph import Candidate
from kagent_render.sources.builds.planning.includes import fold_fields
from kagent_render.sources.builds.planning.plan import list_generator_files
from kagent_render.sources.builds.problems import BuildError
from kagent_render.sources.files.checkout import Checkout, read_contents


def require_small_input(checkout: Checkout, candidate: Candidate, written: Sequence[Document]) -> None:
    """Raise `BuildError` if kustomize would get an oversized manifest. `written` are the build's objects."""
    if not any(map(is_primary, written)):
        return
    generators = list(candidate.plan.list_generators("ConfigMap"))
    used_names = _find_clearly_used(written, [generator for _, generator in generators])
    _refuse(
        *_check_objects(written, used_names),
        *_check_patches(checkout, candidate),
        *_check_generators(checkout, generators, used_names),
    )


def require_small_objects(documents: Sequence[Document]) -> None:
    """Raise `BuildError` if an object that can be part of a lock is oversized."""
    _refuse(*_check_objects(documents, _find_clearly_used(documents)))


def require_small_values(checkout: Checkout, path: str) -> None:
    """Raise `BuildError` if a file of Helm values has an oversized text."""
    _refuse(*_check_file(checkout, path))


def _refuse(*errors: Diagnostic) -> None:
    if errors:
        consequence = "so no agent of its build is compiled"
        raise BuildError(*(replace(error, message=f"{error.message}, {consequence}") for error in errors))


def _find_clearly_used(
    documents: Sequence[Document], generators: Iterable[object] = ()
) -> set[tuple[str, str]]:
    """Like `find_used_names`, but leave out each name that several objects have.

    They are then in different namespaces, and the compiler will measure the one that an agent gets.
    """
    definitions = Counter((document.ref.kind, document.ref.name) for document in documents)
    for fields in map(fold_fields, generators):
        if fields.get("behavior") not in ("merge", "replace"):
            definitions["ConfigMap", str(fields.get("name"))] += 1
    return {name for name in find_used_names(documents) if definitions[name] == 1}


def _check_objects(
    documents: Sequence[Document], used_names: Collection[tuple[str, str]]
) -> Iterator[Diagnostic]:
    for document in documents:
        if is_used(document, used_names):
            yield from check_size(document)


def _check_generators(
    checkout: Checkout, generators: Iterable[tuple[str, object]], used_names: Collection[tuple[str, str]]
) -> Iterator[Diagnostic]:
    for kustomization, generator in generators:
        if ("ConfigMap", str(fold_fields(generator).get("name"))) not in used_names:
            continue
        for key, path in list_generator_files(kustomization, generator, "files"):
            length = len(checkout.peek(path).decode(errors="replace"))
            if length > MAX_MANIFEST_LENGTH:
                position = SourcePosition(checkout.to_project(path), 1, 1)
                yield report_length(position, ("data", key), "the ConfigMap value in this file", length)


def _check_patches(checkout: Checkout, candidate: Candidate) -> Iterator[Diagnostic]:
    deployer = candidate.deployer
    for path in candidate.plan.patches:
        if deployer and path == candidate.path:  # The other objects in its file are no part of the build.
            for field, length in _find_oversized(deployer.options, deployer.field):
                yield report_length(deployer.document.position(field), field, "this value", length)
        else:
            yield from _check_file(checkout, path)


def _check_file(checkout: Checkout, path: str) -> Iterator[Diagnostic]:
    data = checkout.peek(path)
    if len(data) <= MAX_MANIFEST_LENGTH:  # Such a file need not be parsed.
        return
    for content in read_contents(path, data, checkout.parsed):
        for field, length in _find_oversized(content.value):
            position = SourcePosition(checkout.to_project(path), *content.locator.locate(field))
            yield report_length(position, field, "this value", length)


def _find_oversized(value: object, prefix: FieldPath = ()) -> Iterator[tuple[FieldPath, int]]:
    for field, text in walk_fields(value, prefix):
        if len(text) > MAX_MANIFEST_LENGTH:
            yield field, len(text)
