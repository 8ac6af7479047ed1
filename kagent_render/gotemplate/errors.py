"""What can be wrong with a prompt template: in its text, or while it renders.

How much a render may do, and the account of what it has done.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from kagent_render.gotemplate.runes import is_printable

_BYTES_PER_STEP: Final = 8


class TemplateError(Exception):
    """A fault of a template; `line` and `column` count from 1 inside the template."""

    def __init__(self, message: str, line: int, column: int = 1) -> None:
        super().__init__(message)
        self.message = message
        self.line = line
        self.column = column


class TemplateSyntaxError(TemplateError):
    """The text is not a template."""


class TemplateExecutionError(TemplateError):
    """The template cannot be rendered with the values that it is given."""


class EvaluationError(Exception):  # noqa: N818 - not an error of the program, but an answer to the template
    """What a part of the engine cannot do; who called it knows the place in the template."""


def line_and_column(text: str, offset: int) -> tuple[int, int]:
    """The line and the column of a character of `text`, both from 1."""
    return text.count("\n", 0, offset) + 1, offset - text.rfind("\n", 0, offset)


def quote_snippet(text: str | bytes, max_length: int = 80) -> str:
    """Quote a piece of a template for a message: in backticks, on one line, `longest` characters at most."""
    if isinstance(text, bytes):
        text = text[: 4 * max_length].decode("utf-8", "replace")
    shown = text if len(text) <= max_length else text[: max_length - 3] + "..."
    plain = (c if is_printable(ord(c)) and c != "`" else "\N{REPLACEMENT CHARACTER}" for c in shown)
    return f"`{''.join(plain)}`"


@dataclass(frozen=True, slots=True)
class TemplateLimits:
    """The bounds of one render: template calls deep, steps, and bytes of output or of any one value."""

    depth: int = 1_000
    steps: int = 10_000_000
    output: int = 1 << 20


DEFAULT_LIMITS: Final = TemplateLimits()
"""The bounds that prompts are rendered with."""


class Budget:
    """What is left of the steps of one render."""

    __slots__ = ("left", "limits")

    def __init__(self, limits: TemplateLimits) -> None:
        self.limits = limits
        self.left = limits.steps

    def spend(self, steps: int) -> None:
        """Take `steps` off, or raise Refusal when there are no more."""
        self.left -= steps
        if self.left < 0:
            raise EvaluationError(f"the template takes more than {self.limits.steps} steps")

    def spend_bytes(self, size: int) -> None:
        """Take off the steps that reading or making `size` bytes costs."""
        self.spend(size // _BYTES_PER_STEP)

    def check_size(self, size: int) -> None:
        """Raise Refusal when a value or the output of `size` bytes is too long."""
        if size > self.limits.output:
            raise EvaluationError(f"the template makes more than {self.limits.output} bytes")
