"""The built-in functions of Go's text/template, but for `and` and `or`, which are part of the language.

The comparisons of Go's text/template: eq, ne, lt, le, gt, ge.

The escapers of Go's text/template: html, js and urlquery.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from kagent_render.gotemplate import runes
from kagent_render.gotemplate.errors import Budget, EvaluationError
from kagent_render.gotemplate.fmt import sprint, sprintf, sprintln
from kagent_render.gotemplate.values import Byte, Strings, Struct, Value, describe_type, is_true

SHORT_CIRCUITS: Final = frozenset({"and", "or"})

_HTML: Final = {
    "\0": "\N{REPLACEMENT CHARACTER}",
    '"': "&#34;",
    "'": "&#39;",
    "&": "&amp;",
    "<": "&lt;",
    ">": "&gt;",
}
_JS: Final = {
    "\\": "\\\\",
    "'": "\\'",
    '"': '\\"',
    "<": "\\u003C",
    ">": "\\u003E",
    "&": "\\u0026",
    "=": "\\u003D",
}
_UNRESERVED: Final = frozenset(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_.~")


@dataclass(frozen=True, slots=True)
class Builtin:
    """A function: how many arguments it takes, and whether more may follow and the first is a string."""

    call: Callable[[Sequence[Value], Budget], Value]
    arguments: int
    variadic: bool = False
    takes_string: bool = False
    reads_all: bool = False
    """Whether the work grows with the size of the arguments."""

    def accepts(self, count: int) -> bool:
        """Whether it can be called with `count` arguments."""
        return count >= self.arguments if self.variadic else count == self.arguments


def length(values: Sequence[Value]) -> int:
    """The bytes of a string or the items of a slice."""
    value = values[0]
    if isinstance(value, bytes | Strings):
        return len(value)
    raise EvaluationError(f"{describe_type(value)} has no length")


def index(values: Sequence[Value]) -> Value:
    """The item at each index in turn: a byte of a string, a string of a slice."""
    item, *indexes = values
    if item is None:
        raise EvaluationError("nil cannot be indexed")
    for position in indexes:
        if not isinstance(item, bytes | Strings):
            raise EvaluationError(f"{describe_type(item)} cannot be indexed")
        at = _check_index(position, len(item) - 1)
        item = Byte(item[at]) if isinstance(item, bytes) else item.items[item.start + at]
    return item


def slice_value(values: Sequence[Value]) -> Value:
    """Go's `slice`: a string or a slice between two indexes; a third bounds what a slice can grow to."""
    item, *indexes = values
    if not isinstance(item, bytes | Strings):
        raise EvaluationError(f"{describe_type(item)} cannot be sliced")
    if len(indexes) > (2 if isinstance(item, bytes) else 3):
        raise EvaluationError(f"{describe_type(item)} cannot be sliced with {len(indexes)} indexes")
    capacity = len(item) if isinstance(item, bytes) else item.capacity
    bounds = [_check_index(position, capacity) for position in indexes]
    first, end, limit = (bounds + [0, len(item), capacity][len(bounds) :])[:3]
    if not first <= end <= limit:
        raise EvaluationError("the indexes of `slice` are not in order")
    return item[first:end] if isinstance(item, bytes) else item.window(first, end, limit)


def _check_index(value: Value, last: int) -> int:
    if isinstance(value, Byte):
        value = value.value
    if isinstance(value, bool) or not isinstance(value, int):
        raise EvaluationError(f"{describe_type(value)} is no index")
    if not 0 <= value <= last:
        raise EvaluationError(f"the index {value} is out of range")
    return value


def _reject_call(values: Sequence[Value]) -> Value:
    raise EvaluationError(f"{describe_type(values[0])} is no function that `call` could call")


def _simple_builtin(call: Callable[[Sequence[Value]], Value], arguments: int, **more: bool) -> Builtin:
    return Builtin(lambda values, _: call(values), arguments, **more)


def _printf(values: Sequence[Value], budget: Budget) -> Value:
    text, *operands = values
    if not isinstance(text, bytes):
        raise EvaluationError("`printf` needs a string first")
    return sprintf(text, operands, budget)


def is_equal_to_any(values: Sequence[Value]) -> bool:
    """Whether the first value equals one of the others; raises Refusal for types that do not compare."""
    first, *others = values
    if not others:
        raise EvaluationError("`eq` needs at least two values")
    return any(_is_equal(first, other) for other in others)


def is_greater_or_equal(values: Sequence[Value]) -> bool:
    """Go's `ge`."""
    return not is_less(values)


def is_greater(values: Sequence[Value]) -> bool:
    """Go's `gt`."""
    return not is_less_or_equal(values)


def escape_html(values: Sequence[Value], budget: Budget) -> bytes:
    """The printed form of `values`, safe as HTML text."""
    text = runes.decode(_print_arguments(values, budget))
    return "".join(_HTML.get(c, c) for c in text).encode("utf-8", "surrogateescape")


def escape_js(values: Sequence[Value], budget: Budget) -> bytes:
    """The printed form of `values`, safe inside a JavaScript string."""
    text = runes.decode(_print_arguments(values, budget))
    return "".join(_escape_js_character(c) for c in text).encode("utf-8", "surrogateescape")


def is_less_or_equal(values: Sequence[Value]) -> bool:
    """Go's `le`."""
    return is_less(values) or _is_equal(values[0], values[1])


def is_less(values: Sequence[Value]) -> bool:
    """Go's `lt`: of numbers of one kind and of strings, by their bytes."""
    left, right = (_unwrap_byte(value) for value in values)
    for value in values:
        if value is None or isinstance(value, Strings | Struct):
            raise EvaluationError(f"{describe_type(value)} has no order")
    if _comparison_kind(left) is not _comparison_kind(right):
        raise _incomparable_error(values[0], values[1])
    if isinstance(left, bytes) and isinstance(right, bytes):
        return left < right
    if (
        isinstance(left, bool | complex)
        or not isinstance(left, int | float)
        or not isinstance(right, int | float)
    ):
        raise EvaluationError(f"{describe_type(values[0])} has no order")
    return left < right


def is_unequal(values: Sequence[Value]) -> bool:
    """Go's `ne`."""
    return not _is_equal(values[0], values[1])


def escape_query(values: Sequence[Value], budget: Budget) -> bytes:
    """The printed form of `values`, safe as a parameter of a URL's query."""
    return "".join(_QUERY[byte] for byte in _print_arguments(values, budget)).encode()


def _is_equal(left: Value, right: Value) -> bool:
    if left is None or right is None:
        return left is right
    if _comparison_kind(left) is not _comparison_kind(right):
        raise _incomparable_error(left, right)
    if isinstance(left, Strings | Struct):
        raise EvaluationError(f"{describe_type(left)} cannot be compared")
    return _unwrap_byte(left) == _unwrap_byte(right)


def _print_arguments(values: Sequence[Value], budget: Budget) -> bytes:
    return sprint([b"<no value>" if value is None else value for value in values], budget)


def _escape_js_character(character: str) -> str:
    rune = ord(character)
    if character in _JS:
        return _JS[character]
    if rune < 0x20:
        return f"\\u00{rune:02X}"
    # A byte that is no UTF-8 counts as the replacement character, which is printable, and stays.
    if rune < 0x80 or runes.is_printable(rune) or runes.invalid_byte(character) is not None:
        return character
    return f"\\u{rune:04X}"


def _unwrap_byte(value: Value) -> Value:
    return value.value if isinstance(value, Byte) else value


def _comparison_kind(value: Value) -> type:
    """The kind that decides whether two values compare; integers of all sizes do."""
    return int if isinstance(value, Byte) else type(value)


def _incomparable_error(left: Value, right: Value) -> EvaluationError:
    return EvaluationError(f"{describe_type(left)} and {describe_type(right)} cannot be compared")


_QUERY: Final = tuple(
    chr(byte) if byte in _UNRESERVED else "+" if byte == 0x20 else f"%{byte:02X}" for byte in range(256)
)


BUILTINS: Final = {
    "call": _simple_builtin(_reject_call, 1, variadic=True),
    "eq": _simple_builtin(is_equal_to_any, 1, variadic=True, reads_all=True),
    "ge": _simple_builtin(is_greater_or_equal, 2, reads_all=True),
    "gt": _simple_builtin(is_greater, 2, reads_all=True),
    "html": Builtin(escape_html, 0, variadic=True, reads_all=True),
    "index": _simple_builtin(index, 1, variadic=True),
    "js": Builtin(escape_js, 0, variadic=True, reads_all=True),
    "le": _simple_builtin(is_less_or_equal, 2, reads_all=True),
    "len": _simple_builtin(length, 1),
    "lt": _simple_builtin(is_less, 2, reads_all=True),
    "ne": _simple_builtin(is_unequal, 2, reads_all=True),
    "not": _simple_builtin(lambda values: not is_true(values[0]), 1),
    "print": Builtin(sprint, 0, variadic=True, reads_all=True),
    "printf": Builtin(_printf, 1, variadic=True, takes_string=True, reads_all=True),
    "println": Builtin(sprintln, 0, variadic=True, reads_all=True),
    "slice": _simple_builtin(slice_value, 1, variadic=True),
    "urlquery": Builtin(escape_query, 0, variadic=True, reads_all=True),
}
"""The built-in functions by name."""
