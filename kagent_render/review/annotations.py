"""Point at the edited lines that are responsible for a review's findings, as GitHub annotations.

A Helm value or a patch can be far from the object that it changes, so each finding goes to the edited line
that shares the most words with it. This only places the annotation; it never decides the verdict.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from typing import Final

from kagent_render.review.layout import build_blocks
from kagent_render.review.model import EditedLine, Review
from kagent_render.review.sides import Side
from kagent_render.review.text import one_line
from kagent_render.review.textdiff import unified_diff
from kagent_render.review.topics import Effect
from kagent_render.review.wording import FAILURE, RISK

_WORD: Final = re.compile(r"[\w-]{3,}")


def list_edited_lines(base: Side, head: Side) -> list[EditedLine]:
    """Return the changed lines that can affect agents. A deleted line has the next one's number."""
    paths = {
        path for source in head.inventory.sources if source.matters for path in (source.path, *source.inputs)
    }
    edits = []
    for path in sorted(paths.union(*(gap.inputs for gap in head.view.gaps))):
        old, new = (side.inventory.checkout.peek(path).decode(errors="replace") for side in (base, head))
        number, last = 0, max(len(new.splitlines()), 1)
        for line in unified_diff(old, new) if new and old != new else ():
            if hunk := re.match(r"@@ \S+ \+(\d+)", line):
                number = int(hunk[1])
                continue
            if line[0] != " ":
                edits.append(EditedLine(path, min(number, last), frozenset(_WORD.findall(line[1:]))))
            number += line[0] != "-"
    return edits


def format_annotations(review: Review) -> Iterator[str]:
    """Yield a workflow command for each responsible line: an error if it is risky, or else a warning."""
    edits = review.list_edits()
    found: defaultdict[tuple[str, int], list[tuple[bool, str]]] = defaultdict(list)
    for block in build_blocks(review):
        for line in block.lines:
            if line.effect is not Effect.WIDENS and line.mark != FAILURE:
                continue
            changed = [text[1:] for patch in line.patches for text in patch.lines if text[:1] in "+-"]
            evidence = " ".join([line.text, line.detail, *changed])
            words, names = set(_WORD.findall(evidence)), set(_WORD.findall(block.title))
            scores = {
                edit: (
                    edit.path in line.text,
                    len(edit.words & words),
                    len(names.intersection(_WORD.findall(edit.path))),
                )
                for edit in edits
            }
            best = max(scores, key=scores.__getitem__, default=EditedLine("", 1, frozenset()))
            found[best.path, best.number].append(
                (line.mark == RISK, one_line(f"{block.title}: {line.mark} {line.text}"))
            )
    for (path, number), findings in found.items():
        level = "error" if any(is_risky for is_risky, _ in findings) else "warning"
        file = one_line(path).replace("%", "%25").replace(":", "%3A").replace(",", "%2C")
        place = f" file={file},line={number},title=Agent review" if path else ""
        yield f"::{level}{place}::" + "%0A".join(text.replace("%", "%25") for _, text in findings)
