"""A fast in-memory repository that stores real Git objects."""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import Any

from kagent_apply.revisions.repository import MAX_BLOB_BYTES, blob_too_large_error
from kagent_render.sources.git.errors import ObjectError, RefError
from kagent_render.sources.git.objects import Commit, compute_object_id, parse_commit
from tests.render.artifacts.git.repositories import Files, Node

_MODES = {"file": b"100644", "program": b"100755", "link": b"120000", "submodule": b"160000"}


@dataclass
class MemoryRepository:
    """A single-branch repository. Set `offline` to simulate an outage, or `lost` to hide objects."""

    branch: str = ""
    objects: dict[str, tuple[str, bytes]] = field(default_factory=dict)
    offline: bool = False
    lost: set[str] = field(default_factory=set)
    read: list[str] = field(default_factory=list)

    description = "`main` of a test"

    def commit(self, files: Files, parent: str | None = "") -> str:
        """Commit exactly `files`. The parent defaults to the tip; None creates a root commit."""
        before = self.branch if parent == "" else parent
        nested: dict[str, Any] = {}
        for path, content in files.items():
            *directories, name = path.split("/")
            at = nested
            for part in directories:
                at = at.setdefault(part, {})
            at[name] = content if isinstance(content, Node) else Node(content)
        line = f"parent {before}\n" if before else ""
        text = f"tree {self._tree(nested)}\n{line}author T <t> 0 +0000\ncommitter T <t> 0 +0000\n\nx\n"
        self.branch = self._add("commit", text.encode())
        return self.branch

    def tip(self) -> Commit:
        if self.offline:
            raise RefError(f"{self.description} cannot be read: connection refused")
        if not self.branch:
            raise RefError(f"{self.description} does not exist")
        return parse_commit(self.branch, self._get(self.branch, "commit"))

    def tree(self, name: str) -> bytes:
        return self._get(name, "tree")

    def prefetch(self, blobs: Collection[str]) -> None:
        if self.offline:
            raise RefError(f"{self.description} cannot be read: connection refused")

    def blob(self, name: str) -> bytes:
        data = self._get(name, "blob")
        self.read.append(name)
        if len(data) > MAX_BLOB_BYTES:
            raise blob_too_large_error(name)
        return data

    def _tree(self, entries: Mapping[str, Any]) -> str:
        lines = []
        for name, content in entries.items():
            raw = os.fsencode(name)
            if isinstance(content, dict):
                lines.append((raw + b"/", b"40000 %b\0" % raw, self._tree(content)))
            elif content.kind == "submodule":
                lines.append((raw, b"160000 %b\0" % raw, content.data.decode()))
            else:
                mode = _MODES[content.kind]
                lines.append((raw, b"%b %b\0" % (mode, raw), self._add("blob", content.data)))
        return self._add("tree", b"".join(head + bytes.fromhex(target) for _, head, target in sorted(lines)))

    def _add(self, kind: str, data: bytes) -> str:
        name = compute_object_id(kind, data, "sha1")
        self.objects[name] = kind, data
        return name

    def _get(self, name: str, kind: str) -> bytes:
        if name in self.lost or name not in self.objects:
            raise ObjectError(f"the repository lacks the object `{name}`")
        found, data = self.objects[name]
        if found != kind:
            raise ObjectError(f"`{name}` is a {found} in the place of a {kind}")
        return data
