"""List the changed files that the review could not read. Each of them fails the gate."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from kagent_render.review.changes import MAX_TEXT_FILE_BYTES, ChangeKind, Patch
from kagent_render.review.model import Unreviewed
from kagent_render.review.sides import Side
from kagent_render.review.textdiff import config_diff
from kagent_render.sources.inventory import has_changed
from kagent_render.sources.kinds import Gap

_SECRET_CONTENT: Final = re.compile(
    rb"""(?m)^[\s{]{0,3}["']?kind["']?: *["']?Secret\b"""
    rb"""|stringData|[sS]ecretGenerator|kubernetes_secret|from-literal"""
    rb"""|(?s:kind["']? *[:=] *["']?Secret\b.*\bdata["']? *[:=]"""
    rb"""|\bdata["']? *[:=].*kind["']? *[:=] *["']?Secret\b)"""
)
_SOURCE_FILE: Final = re.compile(
    r"(?i)(\.(ya?ml|json|tf|tofu|hcl|(j|lib)sonnet|\w*te?m?pl\w*|j2|cue|k|nix|pkl|(ba)?sh|mk|md|lock)|file)$"
)


def find_unreviewed(base: Side, head: Side) -> list[Unreviewed]:
    """Return the changed files that feed a changed gap, sorted by path."""
    found: dict[str, Unreviewed] = {}
    for gap in _list_changed_gaps(base, head):
        changed = [path for path in sorted(gap.inputs) if has_changed(base.inventory, head.inventory, path)]
        # A patch or a variable can change a release without touching its files.
        for path in changed or [gap.path]:
            if path not in found and not head.view.is_excluded(path):
                found[path] = Unreviewed(
                    path, gap.reason, gap.message, gap.remedy, _diff_file(base, head, path)
                )
    return [found[path] for path in sorted(found)]


def _list_changed_gaps(base: Side, head: Side) -> Iterator[Gap]:
    old, new = base.view.gaps, head.view.gaps
    places = {gap.path for gap in new}
    for gap in new:
        # A gap may move to another file, but staging's content says nothing about production's.
        earlier = [other for other in old if other.path == gap.path] or [
            other for other in old if other.path not in places
        ]
        if all(other.content != gap.content for other in earlier):
            deleted = {
                path
                for other in earlier
                if other.path == gap.path and other.message == gap.message
                for path in other.inputs
            }
            yield replace(gap, inputs=gap.inputs | deleted)
    # An unread file may stop mentioning kagent, and still deploy it.
    unread, contents = set(head.inventory.unread), [gap.content for gap in new]
    for gap in old:
        if (
            gap.path not in places
            and gap.content not in contents
            and has_changed(base.inventory, head.inventory, gap.path)
        ):
            is_deleted = not head.inventory.checkout.exists(gap.path)
            if (gap.path in unread and gap.path in base.inventory.unread) or (is_deleted and gap.restricts):
                yield gap


def _diff_file(base: Side, head: Side, path: str) -> Patch:
    old, new = base.inventory.checkout.read_any(path), head.inventory.checkout.read_any(path)
    kind = (
        ChangeKind.CHANGED
        if (old is None) == (new is None)
        else ChangeKind.ADDED
        if old is None
        else ChangeKind.REMOVED
    )
    old, new = old or b"", new or b""
    if b"\0" in old + new or max(len(old), len(new)) > MAX_TEXT_FILE_BYTES:
        return Patch("", kind, note="the file is binary or too large to show")
    # Any other file, such as `.env` or `.tfvars`, may consist of nothing but secrets.
    is_secret = any(path in side.inventory.secret_files for side in (base, head))
    if is_secret or not _SOURCE_FILE.search(path) or _SECRET_CONTENT.search(old + b"\n" + new):
        return Patch("", kind, note="the file may hold secrets, so it is not shown" if old != new else "")
    return Patch("", kind, config_diff(old.decode(errors="replace"), new.decode(errors="replace")))
