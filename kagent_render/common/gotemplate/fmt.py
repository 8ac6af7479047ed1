"""Format template values like Go's fmt package, including its `%!verb(...)` error markers.

This implements `print`, `println` and `printf` for prompt templates. Python's own formatting would give a
different prompt than kagent does. For example, Go prints a list as `[a b]`, and `printf "%d" "hi"` gives
`%!d(string=hi)` instead of failing. See https://pkg.go.dev/fmt.

In a directive such as `%-8.2f`, `-` is a flag, 8 is the width, 2 is the precision and `f` is the *verb*.
`_Formatter` parses directives, `Printer` chooses a format by the verb and the type of the value, and the
`_fmt_` functions produce the text.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from kagent_render.common.gotemplate import runes, strconv
from kagent_render.common.gotemplate.errors import Budget, EvaluationError
from kagent_render.common.gotemplate.strconv import format_float
from kagent_render.common.gotemplate.values import Byte, Strings, Struct, Value, type_name, unwrap_byte

_NIL: Final = b"<nil>"
_INTEGER_BASES: Final = {"v": 10, "d": 10, "b": 2, "o": 8, "O": 8, "x": 16, "X": 16}
_FLOAT_VERBS: Final[dict[str, tuple[str, int | None]]] = {
    "v": ("g", None),
    "b": ("b", None),
    "g": ("g", None),
    "G": ("G", None),
    "x": ("x", None),
    "X": ("X", None),
    "f": ("f", 6),
    "F": ("f", 6),
    "e": ("e", 6),
    "E": ("E", 6),
}
"""Maps each fmt verb to a `strconv.FormatFloat` verb and a default precision."""

_TOO_LARGE: Final = 1_000_000
"""Go's limit for a width, a precision or an argument index."""
_FLAGS: Final = frozenset(b"#0+- ")

_BASE_PREFIXES: Final = {2: "0b", 16: "0x"}
_BASE_FORMATS: Final = {2: "b", 8: "o", 10: "d", 16: "x"}
_UINT64: Final = (1 << 64) - 1
_MAX_RUNE: Final = 0x10FFFF
_SHORTEST_DIGITS: Final = 6


def sprint(values: Sequence[Value], budget: Budget) -> bytes:
    """Format values like `fmt.Sprint`, adding a space between operands if neither is a string."""
    printer = Printer(budget)
    after_string = True
    for value in values:
        is_string = isinstance(value, bytes)
        if not is_string and not after_string:
            printer.write(b" ")
        printer.show(value, "v")
        after_string = is_string
    return printer.text()


def sprintln(values: Sequence[Value], budget: Budget) -> bytes:
    """Format values like `fmt.Sprintln`, separated by spaces and followed by a newline."""
    printer = Printer(budget)
    for index, value in enumerate(values):
        if index:
            printer.write(b" ")
        printer.show(value, "v")
    printer.write(b"\n")
    return printer.text()


def sprintf(format_text: bytes, values: Sequence[Value], budget: Budget) -> bytes:
    """Format values like `fmt.Sprintf`.

    Raises:
        EvaluationError: Formatting exceeds the template's resource limits or uses an unsupported feature.
    """
    return _Formatter(format_text, values, budget).run()


@dataclass
class Flags:
    """The flags, width and precision of a format directive.

    `sharp_v` and `plus_v` represent `%#v` and `%+v`. `precision` is None if it was not specified.
    """

    sharp: bool = False
    zero: bool = False
    plus: bool = False
    minus: bool = False
    space: bool = False
    sharp_v: bool = False
    plus_v: bool = False
    width: int = 0
    precision: int | None = None

    @property
    def positive_sign(self) -> str:
        """The text before a number that is not negative: `+` for `%+d`, and a space for `% d`."""
        if self.plus:
            return "+"
        return " " if self.space else ""


class Printer:
    """An output buffer that formats values using the current `flags`."""

    def __init__(self, budget: Budget) -> None:
        self.flags = Flags()
        self._budget = budget
        self._parts: list[bytes] = []
        self._size = 0

    def text(self) -> bytes:
        """Return the buffer's content."""
        return b"".join(self._parts)

    def write(self, text: bytes) -> None:
        """Append `text`, enforcing the output size limit."""
        self._size += len(text)
        self._budget.check_size(self._size)
        self._parts.append(text)

    def show(self, value: Value, verb: str) -> None:
        """Write a value using a format verb such as the `d` in `%d`.

        If the verb does not suit the value's type, write an error as Go does, such as `%!d(string=hi)`.
        """
        if value is None and verb in "Tv":
            self.write(pad(_NIL, self.flags))
        elif verb == "T":
            self.write(_fmt_string(type_name(value), self.flags))
        elif verb == "p" and isinstance(value, Strings):
            raise EvaluationError("`%p` of a slice prints an address in memory, which is not supported")
        elif verb == "p" or (verb == "w" and isinstance(value, Strings | Struct)):
            self._write_bad_verb(value, verb)
        else:
            self._show(value, verb)

    def _show(self, value: Value, verb: str) -> None:
        if isinstance(value, Strings):
            self._show_strings(value, verb)
        elif isinstance(value, Struct):
            self._show_struct(value, verb)
        else:
            text = self._scalar(value, verb)
            if text is None:
                self._write_bad_verb(value, verb)
            else:
                self.write(text)

    def _write_bad_verb(self, value: Value, verb: str) -> None:
        self.write(b"%!" + runes.encode(ord(verb)) + b"(")
        if value is None:
            self.write(_NIL)
        else:
            self.write(type_name(value) + b"=")
            self.show(value, "v")
        self.write(b")")

    def _show_strings(self, value: Strings, verb: str) -> None:
        opening, comma, closing = (b"[]string{", b", ", b"}") if self.flags.sharp_v else (b"[", b" ", b"]")
        self._budget.spend(len(value))
        self.write(opening)
        for index, item in enumerate(value.elements()):
            if index:
                self.write(comma)
            self._show(item, verb)
        self.write(closing)

    def _show_struct(self, value: Struct, verb: str) -> None:
        if self.flags.sharp_v:
            # `%#v` starts with the name of the type, for which `type_name` raises an error.
            self.write(type_name(value))
        self.write(b"{")
        for index, (name, item) in enumerate(value.fields.items()):
            if index:
                self.write(b" ")
            if self.flags.plus_v:
                self.write(name.encode() + b":")
            self._show(item, verb)
        self.write(b"}")

    def _scalar(self, value: Value, verb: str) -> bytes | None:
        """Format a string, number or boolean. Return None if the verb, such as `%d`, does not suit it."""
        if isinstance(value, bool):
            return pad(str(value).lower().encode(), self.flags) if verb in "tv" else None
        if isinstance(value, bytes):
            return self._string(value, verb)
        if isinstance(value, int | Byte):
            return self._integer(value, verb)
        if isinstance(value, float | complex) and verb in _FLOAT_VERBS:
            form, precision = _FLOAT_VERBS[verb]
            if isinstance(value, float):
                return _fmt_float(value, form, precision, self.flags)
            return _fmt_complex(value, form, precision, self.flags)
        return None

    def _string(self, value: bytes, verb: str) -> bytes | None:
        if verb in "xX":
            return _fmt_hex(value, verb, self.flags)
        if verb == "q" or (verb == "v" and self.flags.sharp_v):
            return _fmt_quoted(value, self.flags)
        return _fmt_string(value, self.flags) if verb in "sv" else None

    def _integer(self, value: int | Byte, verb: str) -> bytes | None:
        if isinstance(value, Byte):
            if verb == "v" and self.flags.sharp_v:
                return _fmt_integer(value.value, 16, "v", dataclasses.replace(self.flags, sharp=True))
            value = value.value
        if verb in _INTEGER_BASES:
            return _fmt_integer(value, _INTEGER_BASES[verb], verb, self.flags)
        if verb == "c":
            return pad(runes.encode(value), self.flags)
        if verb == "q":
            return pad(strconv.quote_rune(value, ascii_only=self.flags.plus), self.flags)
        return _fmt_unicode(value, self.flags) if verb == "U" else None


class _Formatter:
    """The state of one `sprintf` call.

    `pos` is the current offset in the format string, and `next` is the index of the next argument to
    format.
    """

    def __init__(self, text: bytes, values: Sequence[Value], budget: Budget) -> None:
        self.text = text
        self.values = values
        self.budget = budget
        self.printer = Printer(budget)
        self.pos = 0
        self.next = 0
        self.reordered = False
        self.good_index = True
        self.last_bracket = text.rfind(b"]")

    def run(self) -> bytes:
        while self.pos < len(self.text):
            percent = self.text.find(b"%", self.pos)
            end = percent if percent >= 0 else len(self.text)
            self.printer.write(self.text[self.pos : end])
            self.pos = end
            if percent >= 0:
                self.budget.spend(1)
                self.pos += 1
                self._directive()
        # Go reports unused arguments only if no directive has an index such as `%[2]d`.
        if not self.reordered and self.next < len(self.values):
            self._write_extra()
        return self.printer.text()

    def _directive(self) -> None:
        """Parse and apply what follows a `%`: flags, width, precision and verb, in that order."""
        self.good_index = True
        flags = self.printer.flags = self._flags()
        after_index = self._width(flags, self._index())
        after_index = self._precision(flags, after_index)
        if not after_index:
            self._index()
        self.budget.spend_bytes(flags.width + (flags.precision or 0))
        if self.pos >= len(self.text):
            self.printer.write(b"%!(NOVERB)")
            return
        self._apply_verb(self._verb(), flags)

    def _apply_verb(self, verb: str, flags: Flags) -> None:
        if verb == "%":
            self.printer.write(b"%")
        elif not self.good_index:
            self.printer.write(b"%!" + runes.encode(ord(verb)) + b"(BADINDEX)")
        elif self.next >= len(self.values):
            self.printer.write(b"%!" + runes.encode(ord(verb)) + b"(MISSING)")
        else:
            if verb in "vw":
                flags.sharp_v, flags.sharp = flags.sharp, False
                flags.plus_v, flags.plus = flags.plus, False
            self.printer.show(self.values[self.next], verb)
            self.next += 1

    def _flags(self) -> Flags:
        start = self.pos
        while self._peek() in _FLAGS:
            self.pos += 1
        given = self.text[start : self.pos]
        return Flags(
            sharp=b"#" in given,
            zero=b"0" in given,
            plus=b"+" in given,
            minus=b"-" in given,
            space=b" " in given,
        )

    def _width(self, flags: Flags, after_index: bool) -> bool:
        """Parse the width of a format directive, such as the `5` in `%5d` or the `*` in `%*d`, into `flags`.

        `after_index` says whether an argument index such as `[2]` precedes the width. Return whether that
        index is still unused. A `*` uses it up: in `%[2]*d`, argument 2 supplies the width.
        """
        if self._peek() != ord("*"):
            width = self._number(len(self.text))
            flags.width = width or 0
            if after_index and width is not None:
                self.good_index = False
            return after_index
        self.pos += 1
        operand = self._int_operand()
        if operand is None:
            self.printer.write(b"%!(BADWIDTH)")
        elif operand < 0:
            flags.minus, flags.zero = True, False
        flags.width = abs(operand or 0)
        return False

    def _precision(self, flags: Flags, after_index: bool) -> bool:
        """Parse the `.2` in `%.2f` or the `.*` in `%.*f`. See `_width` for `after_index` and the result."""
        # Go treats a trailing `.` as an unknown verb.
        if self._peek() != ord(".") or self.pos + 1 >= len(self.text):
            return after_index
        self.pos += 1
        if after_index:
            self.good_index = False
        after_index = self._index()
        if self._peek() != ord("*"):
            flags.precision = self._number(len(self.text)) or 0
            return after_index
        self.pos += 1
        operand = self._int_operand()
        flags.precision = operand if operand is not None and operand >= 0 else None
        if flags.precision is None:
            self.printer.write(b"%!(BADPREC)")
        return False

    def _index(self) -> bool:
        """Parse the `[2]` in a directive such as `%[2]d`, if present. It selects the argument to format."""
        if self._peek() != ord("["):
            return False
        self.reordered = True
        start = self.pos
        if start > self.last_bracket or len(self.text) - start < 3:
            self.pos += 1
            self.good_index = False
            return False
        closing = self.text.index(b"]", start)
        self.pos += 1
        number = self._number(closing)
        is_number = number is not None and self.pos == closing
        self.pos = closing + 1
        if number is not None and is_number and 0 < number <= len(self.values):
            self.next = number - 1
            return True
        self.good_index = False
        return is_number

    def _number(self, end: int) -> int | None:
        """Parse a width, precision or index. If it is too large, move to offset `end` and return None."""
        number: int | None = None
        while self.pos < end and ord("0") <= self.text[self.pos] <= ord("9"):
            if (number or 0) > _TOO_LARGE:
                self.pos = end
                return None
            number = (number or 0) * 10 + self.text[self.pos] - ord("0")
            self.pos += 1
        return number

    def _int_operand(self) -> int | None:
        """Consume the argument that supplies the width or precision for a `*`, as in `%*d`.

        Return None if the argument is missing, too large or not an integer.
        """
        if self.next >= len(self.values):
            return None
        value: Value = unwrap_byte(self.values[self.next])
        self.next += 1
        if isinstance(value, bool) or not isinstance(value, int) or abs(value) > _TOO_LARGE:
            return None
        return value

    def _verb(self) -> str:
        """Consume one UTF-8 character, or one invalid byte, as the verb."""
        character = runes.decode(self.text[self.pos : self.pos + 4])[0]
        if runes.invalid_byte(character) is not None:
            self.pos += 1
            return chr(runes.REPLACEMENT)
        self.pos += len(character.encode())
        return character

    def _peek(self) -> int:
        return self.text[self.pos] if self.pos < len(self.text) else -1

    def _write_extra(self) -> None:
        """List the arguments that no directive used, as in `%!(EXTRA int=1)`."""
        self.printer.flags = Flags()
        self.printer.write(b"%!(EXTRA ")
        for index, value in enumerate(self.values[self.next :]):
            if index:
                self.printer.write(b", ")
            if value is not None:
                self.printer.write(type_name(value) + b"=")
            self.printer.show(value, "v")
        self.printer.write(b")")


def pad(text: bytes, flags: Flags, *, zeros: bool = True) -> bytes:
    """Pad `text` to the width in `flags`. Pass `zeros=False` to ignore the `0` flag."""
    missing = flags.width - runes.count(text) if flags.width else 0
    if missing <= 0:
        return text
    if flags.minus:
        return text + b" " * missing
    return (b"0" if flags.zero and zeros else b" ") * missing + text


def _fmt_integer(value: int, base: int, verb: str, flags: Flags) -> bytes:
    # Go prints no digit for zero with `%.0d`.
    if flags.precision == 0 and value == 0:
        return b" " * flags.width
    sign = "-" if value < 0 else flags.positive_sign
    digits = format(abs(value), _BASE_FORMATS[base])
    min_digits = flags.precision
    if min_digits is None:
        pads = flags.zero and not flags.minus
        min_digits = flags.width - len(sign) if pads else 0
    digits = digits.rjust(min_digits, "0")
    if flags.sharp:
        digits = _BASE_PREFIXES.get(base, "0" if base == 8 and digits[0] != "0" else "") + digits
    if verb == "X":
        digits = digits.upper()
    if verb == "O":
        digits = "0o" + digits
    return pad((sign + digits).encode(), flags, zeros=False)


def _fmt_unicode(value: int, flags: Flags) -> bytes:
    """Format a code point as `U+0041`, or as `U+0041 'A'` with the `#` flag."""
    code = value & _UINT64
    text = "U+" + f"{code:X}".zfill(max(flags.precision or 0, 4))
    if flags.sharp and code <= _MAX_RUNE and runes.is_printable(code):
        text += f" '{chr(code)}'"
    return pad(text.encode(), flags, zeros=False)


def _fmt_string(text: bytes, flags: Flags) -> bytes:
    return pad(_apply_precision(text, flags), flags)


def _fmt_quoted(text: bytes, flags: Flags) -> bytes:
    text = _apply_precision(text, flags)
    if flags.sharp and strconv.can_backquote(text):
        return pad(b"`" + text + b"`", flags)
    return pad(strconv.quote(text, ascii_only=flags.plus), flags)


def _fmt_hex(text: bytes, verb: str, flags: Flags) -> bytes:
    """Format a string's bytes: `hi` is `6869` with `%x`, and `0x68 0x69` with `%# x`."""
    if flags.precision is not None:
        text = text[: flags.precision]
    prefix = "0x" if flags.sharp and text else ""
    shown = prefix + text.hex(" ").replace(" ", f" {prefix}") if flags.space else prefix + text.hex()
    return pad((shown.upper() if verb == "X" else shown).encode(), flags)


def _fmt_float(value: float, verb: str, precision: int | None, flags: Flags) -> bytes:
    precision = flags.precision if flags.precision is not None else precision
    text = format_float(value, verb, precision)
    digits = text.removeprefix("-")
    if flags.sharp and verb != "b":
        digits = _alternate_float_form(digits, verb, precision)
    sign = "-" if text.startswith("-") else flags.positive_sign
    if sign and flags.zero and not flags.minus:
        digits = digits.rjust(flags.width - 1, "0")
    return pad((sign + digits).encode(), flags)


def _fmt_complex(value: complex, verb: str, precision: int | None, flags: Flags) -> bytes:
    real = _fmt_float(value.real, verb, precision, flags)
    imaginary = _fmt_float(value.imag, verb, precision, dataclasses.replace(flags, plus=True))
    return b"(" + real + imaginary + b"i)"


def _apply_precision(text: bytes, flags: Flags) -> bytes:
    return text if flags.precision is None else runes.truncate(text, flags.precision)


def _alternate_float_form(digits: str, verb: str, precision: int | None) -> str:
    """Format a float for the `#` flag of `printf`: always include a decimal point and keep trailing zeros."""
    missing = 0
    if verb in "gGx":
        missing = _SHORTEST_DIGITS if precision is None else precision
    marks = "pP" if verb in "xX" else "eEpP"
    end = next((i for i, c in enumerate(digits) if c in marks), len(digits))
    number, tail = digits[:end], digits[end:]
    # Go counts the `x` in the `0x` prefix as a digit.
    missing -= len(number.replace(".", "").lstrip("0"))
    if "." not in number:
        missing -= number == "0"
        number += "."
    return number + "0" * missing + tail
