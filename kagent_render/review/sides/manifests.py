"""Look up an object's manifest in both versions of a repository, and the lines of a file that were edited."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache

from kagent_render.common.formats.document import Document
from kagent_render.common.formats.fields import get_field
from kagent_render.review.changes import EditedItem
from kagent_render.review.locks.contents import SETTINGS
from kagent_render.review.sides.snapshot import ProjectSnapshot
from kagent_render.review.textdiff import find_edited_lines


class Manifests:
    """The manifests of both versions, given the projects of each by their directories.

    Attributes:
        edited_lines: Returns the numbers of the head's lines that differ from the base, given a project's
            directory and the path of a file in the repository.
    """

    def __init__(self, base: Mapping[str, ProjectSnapshot], head: Mapping[str, ProjectSnapshot]) -> None:
        self._base, self.head = base, head
        self.edited_lines = cache(self._find_edited_lines)

    def find(self, item: EditedItem) -> Document | None:
        """Return an object's manifest in the head, or None if its project does not have the object."""
        project = self.head.get(item.project)
        if project is None or project.opened.config is None:
            return None
        if item.kind == SETTINGS.kind:
            return project.opened.config.document
        return project.documents_by_name.get((item.kind, item.namespace, item.name))

    def existed(self, item: EditedItem) -> bool:
        """Return whether the base had an object, as far as we can tell without compiling it again."""
        return self._find_in_base(item) is not None

    def keeps_spec(self, item: EditedItem) -> bool:
        """Return whether an object's `spec` is known to be the same in both versions."""
        old, new = self._find_in_base(item), self.find(item)
        return bool(old and new and get_field(old.value, "spec") == get_field(new.value, "spec"))

    def is_edited(self, project: str, file: str) -> bool:
        """Return whether a file of the repository differs between the two versions."""
        return self._read_base(project, file) != self.head[project].opened.checkout.peek(file)

    def _find_in_base(self, item: EditedItem) -> Document | None:
        base = self._base.get(item.project)
        if base is None:
            return None
        if base.compilation:
            return base.documents_by_name.get((item.kind, item.namespace, item.name))
        # The base is usually not compiled, so we look in the file in which the head has the object.
        for document in base.opened.checkout.documents(item.file):
            ref = document.ref
            if (ref.kind, ref.name) == (item.kind, item.name) and ref.namespace in (item.namespace, None, ""):
                return document
        return None

    def _find_edited_lines(self, project: str, file: str) -> set[int]:
        new = self.head[project].opened.checkout.peek(file)
        return find_edited_lines(self._read_base(project, file), new)

    def _read_base(self, project: str, file: str) -> bytes:
        # A new overlay may build on old files. Any project's checkout has the whole repository.
        base = self._base.get(project) or next(iter(self._base.values()), None)
        return base.opened.checkout.peek(file) if base else b""
