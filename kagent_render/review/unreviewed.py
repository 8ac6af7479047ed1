"""List the changed files that the review could not read. Each of them fails `--fail-on widening`."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from kagent_render.common.diagnostics.reasons import Reason
from kagent_render.review.changes import MAX_TEXT_FILE_BYTES, NEW_VALUES_NOTE, ChangeKind, Patch
from kagent_render.review.model import Unreviewed
from kagent_render.review.sides import Side
from kagent_render.review.summary import diff_settings
from kagent_render.review.textdiff import redact_settings
from kagent_render.sources.inventory import has_changed
from kagent_render.sources.kinds import Gap
from kagent_render.sources.units import COMMAND

_SECRET_CONTENT: Final = re.compile(
    rb"""(?m)^[\s{]{0,3}["']?kind["']?: *["']?Secret\b"""
    rb"""|stringData|[sS]ecretGenerator|kubernetes_secret|from-literal"""
    rb"""|(?s:kind["']? *[:=] *["']?Secret\b.*\bdata["']? *[:=]"""
    rb"""|\bdata["']? *[:=].*kind["']? *[:=] *["']?Secret\b)"""
)
_SECRET_LINE: Final = "(this line may be part of a Secret and is not shown)"  # noqa: S105
_SECTIONS: Final = {
    (".sh", ".bash", ".mk", "Makefile"): COMMAND,
    (".tf", ".tofu"): re.compile(r'.+(\n(?!(resource|data|module|variable) "|locals \{).*)*'),
    ("",): re.compile(r"(?m).+(\n(?!---\s*$).*)*"),
}
"""How to divide a file into commands, blocks or YAML documents, by the end of its name."""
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
            # The head's exclusions can be trusted, because adding one fails the gate (`topics.COVERAGE`).
            if path not in found and not head.view.is_excluded(path):
                found[path] = Unreviewed(
                    path, gap.reason, gap.message, gap.remedy, diff_file(base, head, path), gap.path
                )
    return [found[path] for path in sorted(found)]


def _list_changed_gaps(base: Side, head: Side) -> Iterator[Gap]:
    """Yield the gaps that may now deploy something else. An untouched gap must not fail every review."""
    old, new = base.view.gaps, head.view.gaps
    new_paths = {gap.path for gap in new}
    old_grants, vanished = set[str](), list[Gap]()
    for gap in old:
        old_grants |= gap.grants
        if gap.path not in new_paths:
            vanished.append(gap)
    # A file is listed with its first gap, which should be the one that fails the gate, or the whole build.
    for gap in sorted(
        new, key=lambda gap: (gap.grants <= old_grants, gap.reason is Reason.BUILD_UNSUPPORTED)
    ):
        # A gap may move to another file, but staging's content says nothing about production's.
        in_same_file = [earlier for earlier in old if earlier.path == gap.path]
        if gap.grants - old_grants or all(
            earlier.content != gap.content for earlier in in_same_file or vanished
        ):
            # The cause may be a deleted file, which only the old gap lists.
            old_inputs = [earlier.inputs for earlier in in_same_file if earlier.message == gap.message]
            yield replace(gap, inputs=gap.inputs.union(*old_inputs))
    for gap in vanished:
        has_moved = any(later.content == gap.content for later in new)
        if has_moved or not has_changed(base.inventory, head.inventory, gap.path):
            continue
        # An unread file may stop mentioning kagent, and still deploy it.
        is_still_unread = gap.path in base.inventory.unread and gap.path in head.inventory.unread
        restores_defaults = gap.restricts and not head.inventory.checkout.exists(gap.path)
        if is_still_unread or restores_defaults:
            yield gap


def diff_file(base: Side, head: Side, path: str) -> Patch:
    """Return the redacted diff of a file, or a note that says why it is not shown."""
    old, new = base.inventory.checkout.read_any(path), head.inventory.checkout.read_any(path)
    kind = ChangeKind.between(old, new)
    old, new = old or b"", new or b""
    if b"\0" in old + new or max(len(old), len(new)) > MAX_TEXT_FILE_BYTES:
        return Patch("", kind, note="the file is binary or too large to show")
    if kind is ChangeKind.CHANGED and old != new and _without_ciphertext(old) == _without_ciphertext(new):
        return Patch("", kind, note=NEW_VALUES_NOTE)
    # Any other file, such as `.env` or `.tfvars`, may consist of nothing but secrets.
    is_secret = path in base.inventory.secret_files or path in head.inventory.secret_files
    if is_secret or not _SOURCE_FILE.search(path):
        return Patch("", kind, note="the file may hold secrets, so it is not shown" if old != new else "")
    # A template expression or an unusual line break could turn a comment into content.
    if (
        path.endswith((".yaml", ".yml"))
        and not re.search(rb"(?m)^\s*[^#\s]|\{\{|[^ -~\n]", old + b"\n" + new)
        and old != new
    ):
        return Patch("", kind, note="the file has only comments")
    patch = diff_settings(
        old.decode(errors="replace"), new.decode(errors="replace"), partial(_hide_secrets, path)
    )
    if kind is ChangeKind.ADDED and (origin := _find_origin(base, head, path)):
        patch = replace(patch, summary=f"replaces {origin}, whose objects had the same names")
    return replace(patch, kind=kind)


def _find_origin(base: Side, head: Side, path: str) -> str | None:
    """Return the deleted file whose objects have the same kinds and names as those of a new one."""
    refs = [document.ref for document in head.inventory.checkout.documents(path) if document.ref.name]
    for deleted in sorted(set(base.inventory.paths) - set(head.inventory.paths)) if refs else ():
        if [document.ref for document in base.inventory.checkout.documents(deleted)] == refs:
            return deleted
    return None


def _without_ciphertext(data: bytes) -> bytes:
    return re.sub(rb"ENC\[[^\]\n]*\]|\nsops:(\n .*)*", b"", data)


def _hide_secrets(path: str, lines: Sequence[str]) -> list[str]:
    """Redact a file. Hide each document, block or command that defines a Secret, and its variables."""
    text, shown = "\n".join(lines), redact_settings(lines)
    if not _SECRET_CONTENT.search(text.encode()):
        return shown
    pattern = next(pattern for suffixes, pattern in _SECTIONS.items() if path.endswith(suffixes))
    sections = list(pattern.finditer(text))
    hidden = [section for section in sections if _SECRET_CONTENT.search(section[0].encode())]
    # A script may also assemble a Secret from several commands, or from the arguments of a function.
    is_scattered = pattern is COMMAND and not all(
        re.search("<<|from-literal", part[0]) and part[0].count('"') % 2 == 0 for part in hidden
    )
    for section in hidden:
        for name in re.findall(
            r"(?:\b(?:var|local)\.|\$[{(]?(?!var\.|local\.)|\{\{-? *\$?)([\w@]+)", section[0]
        ):
            is_scattered |= name.isdigit() or name == "@"
            definition = re.compile(rf'(?<![\w.-]){name}(" *\{{| *[:?+]?=| in )')
            hidden += [other for other in sections if other not in hidden and definition.search(other[0])]
        first, count = text.count("\n", 0, section.start()), section[0].count("\n") + 1
        shown[first : first + count] = [_SECRET_LINE] * count
    return shown if hidden and not is_scattered else [_SECRET_LINE] * len(lines)
