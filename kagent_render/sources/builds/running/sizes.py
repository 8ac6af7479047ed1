"""Stop a build as soon as it is clear that one of its manifests is far too large.

The compiler applies the limits of `manifests/sizes.py` to what a build prints. But if a log of 25 MB has been
saved as a prompt, kustomize or Helm first needs several seconds and over 1 GiB of memory. So we also measure
their input. A ConfigMap counts only if an agent names it, because another application's dashboards must not
stop the agents. A text in a patch or in Helm values always counts, as only the build can say where it goes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kagent_render.common.diagnostics.model import Diagnostic, SourcePosition
from kagent_render.common.formats.document import Document
from kagent_render.common.formats.fields import walk_fields
from kagent_render.manifests.objects import find_used_names, is_used
from kagent_render.manifests.sizes import MAX_MANIFEST_LENGTH, check_size, report_length
from kagent_render.sources.builds.planning.includes import fold_fields
from kagent_render.sources.builds.planning.plan import BuildPlan, list_generator_files
from kagent_render.sources.files.checkout import Checkout, read_contents


def check_kustomize_input(
    checkout: Checkout, plan: BuildPlan, written: Sequence[Document]
) -> Iterator[Diagnostic]:
    """Report the oversized objects, patches and generated values. `written` are the objects of `plan`."""
    used_names = find_used_names(written)
    yield from check_objects(written, used_names)
    for path in plan.patches:
        yield from check_texts(checkout, path)
    for kustomization, generator in plan.list_generators("ConfigMap"):
        if ("ConfigMap", str(fold_fields(generator).get("name"))) not in used_names:
            continue
        for _, path in list_generator_files(kustomization, generator, "files"):
            length = len(checkout.peek(path).decode(errors="replace"))
            if length > MAX_MANIFEST_LENGTH:
                position = SourcePosition(checkout.to_project(path), 1, 1)
                yield report_length(position, "the ConfigMap value in this file", length)


def check_objects(documents: Sequence[Document], used_names: set[tuple[str, str]]) -> Iterator[Diagnostic]:
    """Report the oversized objects that can be part of a lock. `used_names` is from `find_used_names`."""
    for document in documents:
        if is_used(document, used_names):
            yield from check_size(document)


def check_texts(checkout: Checkout, path: str) -> Iterator[Diagnostic]:
    """Report each oversized text in a kustomization, a patch or a file of Helm values."""
    data = checkout.peek(path)
    if len(data) <= MAX_MANIFEST_LENGTH:  # Such a file need not be parsed.
        return
    for content in read_contents(path, data, checkout.parsed):
        for field, text in walk_fields(content.value):
            if len(text) > MAX_MANIFEST_LENGTH:
                position = SourcePosition(checkout.to_project(path), *content.locator.locate(field))
                yield report_length(position, "this value", len(text))
