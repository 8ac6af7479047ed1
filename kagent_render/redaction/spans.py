"""Work with the positions of credentials in a text.

The rules report positions instead of replacing text, so that none of them sees another one's mask.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence

Span = tuple[int, int]
"""The start and the end of a part of a text."""


def shift(spans: Iterable[Span], offset: int) -> Iterator[Span]:
    """Convert spans in a part of a text, which starts at `offset`, to spans in the whole text."""
    for start, end in spans:
        yield offset + start, offset + end


def subtract(spans: Sequence[Span], visible: Sequence[Span]) -> Iterator[Span]:
    """Yield the parts of `spans` that are outside the `visible` ones, which must be sorted."""
    for start, end in spans:
        position = start
        first = bisect_right(visible, start, key=lambda span: span[1])
        last = bisect_left(visible, end, key=lambda span: span[0])
        for visible_start, visible_end in visible[first:last]:
            if position < visible_start:
                yield position, visible_start
            position = visible_end
        if position < end:
            yield position, end


def mask_spans(text: str, spans: Iterable[Span], mask: Callable[[str], str]) -> str:
    """Replace parts of a text with the result of `mask`. The spans may overlap and come in any order."""
    parts, position = [], 0
    for start, end in sorted(spans, key=lambda span: (span[0], -span[1])):
        if end > position:
            parts.append(text[position:start])
            # Each line of a private key is replaced, so that the lines after it keep their numbers.
            parts.append(re.sub(r"\S.*", lambda line: mask(line[0]), text[max(start, position) : end]))
            position = end
    return "".join(parts) + text[position:]
