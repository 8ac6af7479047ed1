"""Trace the objects that kustomize and Helm print back to the files that they came from.

Suppose that an Agent is written in `base/agent.yaml`, and that `prod/patch.yaml` sets its model to one that
does not exist. The compiler sees only kustomize's output, but its error should point at the line in the
patch. kustomize does not say which patch set a field, so `SourceTrace` searches for it: if the built value
differs from the written one, it looks for the last patch that has that value at that path.
"""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from kagent_render.common.diagnostics.model import FieldPath, SourcePosition
from kagent_render.common.formats.document import BuildLocator, Document
from kagent_render.common.formats.fields import get_field, walk_fields
from kagent_render.common.formats.yaml_reader import YAMLInvalidError
from kagent_render.sources.builds.planning.includes import fold_fields
from kagent_render.sources.builds.planning.plan import list_generator_files
from kagent_render.sources.builds.planning.selectors import may_patch
from kagent_render.sources.files.checkout import Checkout, read_shared, resolve_path


@dataclass(frozen=True, eq=False)
class SourceTrace(BuildLocator):
    """Finds the file and line that set each field of a built object. Files are parsed only when needed.

    Attributes:
        built: The object as it is deployed.
        patches: The repository paths of the files that may contain patches, in the order of application.
        entrypoint: The label of the build, for messages.
        unresolved: Each field that has a Flux variable of unknown value, with the message to report.
        hashed_secrets: The fields that name a generated Secret whose name depends on the content of files.
        line: The line to report for an object that is generated rather than written.
        generators: The build's generators of ConfigMaps, each after the path of its kustomization.
        written_names: The object's name before Flux substitutes variables, with and without each
            `namePrefix` and `nameSuffix` of the kustomizations that include its file.
    """

    checkout: Checkout
    built: Document
    patches: Sequence[str] = ()
    entrypoint: str | None = None
    unresolved: Sequence[tuple[FieldPath, str]] = ()
    hashed_secrets: Sequence[FieldPath] = ()
    line: int = 1
    generators: Sequence[tuple[str, object]] = ()
    written_names: Collection[str] = ()

    def attach(self) -> Document:
        """Return the built object as a document whose diagnostics point at its source files."""
        return Document(self.built.path, self.built.value, self)

    @cached_property
    def source(self) -> Document | None:
        """The object as it is written in its file, or None if it is generated."""
        documents = self.checkout.documents(self.checkout.to_repository(self.built.path))
        written = [document for document in documents if document.ref.kind == self.built.ref.kind]
        likeliest = self._match_names([document.ref.name or "" for document in written])[:1]
        return max(
            (document for document in written if (document.ref.name or "") in likeliest),
            key=lambda document: document.ref.namespace == self.built.ref.namespace,
            default=None,
        )

    def _match_names(self, names: Sequence[str]) -> list[str]:
        """Return those of some written `names` that may be this object's, starting with the most likely."""
        # With `namePrefix: prod-`, it is `medic` that becomes `prod-medic`, even if both names are written.
        if stated := [name for name in names if name in self.written_names]:
            return sorted(stated, key=len)
        # A chart, a patch or a plugin can also rename an object, and nothing states how. Then both `medic`
        # and `medic-eu` could have become `prod-medic-eu`. The longer name is more likely.
        contained = [name for name in names if name.partition("${")[0] in (self.built.ref.name or "")]
        return sorted(contained, key=len, reverse=True)

    def position(self, field: FieldPath) -> SourcePosition:
        """Return the position of the patch or the generator's file that sets a field, or else its own."""
        written = get_field(self.source.value, *field) if self.source else None
        value = get_field(self.built.value, *field)
        # A patch to one part of a mapping does not make the patch the source of the whole mapping.
        patched = value not in (None, written) and not isinstance(written, dict)
        if field and patched and (found := next(self.find_patches(field, value), None)):
            return found
        is_key = self.built.ref.kind == "ConfigMap" and field[:-1] == ("data",)
        if is_key and patched and (places := list(self._find_generated_key(str(field[1]), str(value)))):
            path, line = places[-1]  # An overlay's generator runs after that of its base.
            return SourcePosition(self.checkout.to_project(path), line, 1)
        return SourcePosition(self.built.path, *self.locate(field))

    def _find_generated_key(self, key: str, value: str) -> Iterator[tuple[str, int]]:
        """Yield each file and line from which a generator may have read a key of this ConfigMap.

        An overlay can replace a key of its base, so a file counts only if it has the built value.
        """
        names = self._match_names([str(fold_fields(entry).get("name")) for _, entry in self.generators])
        for kustomization, generator in self.generators:
            if str(fold_fields(generator).get("name")) not in names:
                continue
            for name, path in list_generator_files(kustomization, generator, "files"):
                if name == key and _may_become(self.checkout.peek(path).decode(errors="replace"), value):
                    yield path, 1
            for _, path in list_generator_files(kustomization, generator, "envs"):
                lines = self.checkout.peek(path).decode(errors="replace").splitlines()
                if f"{key}={value}" in lines:
                    yield path, lines.index(f"{key}={value}") + 1

    def locate(self, field: FieldPath) -> tuple[int, int]:
        """Return the line and column of a field in the source file."""
        return self.source.locator.locate(self.source.prefix + field) if self.source else (self.line, 1)

    def locate_literal(self, field: FieldPath) -> tuple[int, int] | None:
        """Return the first line and the indentation of a `|` block, unless the build changed its text."""
        if self.source and get_field(self.source.value, *field) == get_field(self.built.value, *field):
            return self.source.locator.locate_literal(self.source.prefix + field)
        return None

    def find_patches(self, field: FieldPath, value: object) -> Iterator[SourcePosition]:
        """Yield the position of each patch that sets a field to `value`, starting with the last applied."""
        for path in reversed(self.patches):
            for patch in _parse_patches(self.checkout.to_project(path), self.checkout.peek(path)):
                found = self._find_in_patch(patch.value, field, value)
                if found is not None and self._may_apply(patch, self._find_targets(path)):
                    yield patch.position(found)
                yield from self._find_inline_patches(patch, field, value)

    def _find_inline_patches(
        self, holder: Document, field: FieldPath, value: object
    ) -> Iterator[SourcePosition]:
        """Search the patches that a kustomization or a deployer has as the text of a `patch` field."""
        for location, text in walk_fields(holder.value):
            if location[-1:] != ("patch",):
                continue
            for patch in _parse_patches(holder.path, text.encode()):
                found = self._find_in_patch(patch.value, field, value)
                if found is not None and self._may_apply(patch, [_get_target(holder, location)]):
                    yield holder.text_position(location, *patch.locator.locate(found))

    def _find_targets(self, path: str) -> list[object]:
        """Return the `target` (or None) of each kustomization entry that lists the patch file `path`."""
        targets = []
        for file in self.patches:
            for document in self.checkout.documents(file):
                for field, text in walk_fields(document.value):
                    if field[-1] == "path" and resolve_path(posixpath.dirname(file), text) == path:
                        targets.append(_get_target(document, field))
        return targets or [None]

    def _may_apply(self, patch: Document, targets: Iterable[object]) -> bool:
        """Return whether a patch may apply to this object, going by `targets` or the patch's metadata."""
        if self.source is None:  # A generated object has no written form to test.
            return True
        return any(may_patch(target, [patch.value], self.source, [self.built]) for target in targets)

    def _find_in_patch(self, patch: Any, field: FieldPath, value: object) -> FieldPath | None:
        """Return where a merge patch or a JSON patch sets `field` to `value`, if it does."""
        if not isinstance(patch, list):
            matches = get_field(patch, "kind") == self.built.ref.kind and get_field(patch, *field) == value
            return field if matches else None
        for index, operation in enumerate(patch):
            # An operation may set a parent of the field. For `spec.tools[2].name`, it can have the path
            # `/spec/tools/-`, which appends to the list, and a value that contains `name`.
            steps = str(get_field(operation, "path")).split("/")[1:]
            rest = ("value", *field[len(steps) :])
            on_path = all(step in (str(key), "-") for step, key in zip(steps, field, strict=False))
            if on_path and get_field(operation, *rest) == value:
                return (index, *rest)
        return None


def _get_target(holder: Document, field: FieldPath) -> object:
    """Return the `target` that is written beside a patch's `path` or `patch` field, or None."""
    return fold_fields(get_field(holder.value, *field[:-1])).get("target")


def _parse_patches(path: str, data: bytes) -> list[Document]:
    try:
        return [Document(path, document.value, document.locator) for document in read_shared(data)]
    except YAMLInvalidError:
        return []


def _may_become(written: str, built: str) -> bool:
    """Return whether a text could be `built` after Flux has replaced its variables."""
    start, variable, _ = written.partition("${")
    return built.startswith(start) if variable else built == written
