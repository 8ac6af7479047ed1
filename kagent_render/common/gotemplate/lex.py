"""Split a Go template into tokens in linear time."""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum
from typing import Final, NamedTuple, NoReturn

from kagent_render.common.gotemplate.errors import TemplateSyntaxError, line_and_column, quote_snippet
from kagent_render.common.gotemplate.runes import is_alphanumeric, is_printable

_SPACES: Final = " \t\r\n"
_TERMINATORS: Final = frozenset(" \t\r\n.,|:)(")
_OPEN: Final = "{{"
_CLOSE: Final = "}}"
_DECIMAL: Final = "0123456789_"
_BASE_DIGITS: Final = {"x": "0123456789abcdefABCDEF_", "o": "01234567_", "b": "01_"}


class TokenKind(Enum):
    """A token type. Each value is the name used in error messages."""

    TEXT = "text"
    OPEN = "`{{`"
    CLOSE = "`}}`"
    SPACE = "space"
    END_OF_TEXT = "the end of the template"
    ASSIGN = "`=`"
    DECLARE = "`:=`"
    PIPE = "`|`"
    LEFT_PAREN = "`(`"
    RIGHT_PAREN = "`)`"
    COMMA = "`,`"
    CHARACTER = "character"
    BOOL = "boolean"
    NUMBER = "number"
    STRING = "string"
    IDENTIFIER = "identifier"
    VARIABLE = "variable"
    FIELD = "field"
    DOT = "`.`"
    NIL = "`nil`"
    BLOCK = "`block`"
    BREAK = "`break`"
    CONTINUE = "`continue`"
    DEFINE = "`define`"
    ELSE = "`else`"
    END = "`end`"
    IF = "`if`"
    RANGE = "`range`"
    TEMPLATE = "`template`"
    WITH = "`with`"


_WORDS: Final = {
    "true": TokenKind.BOOL,
    "false": TokenKind.BOOL,
    "nil": TokenKind.NIL,
    "block": TokenKind.BLOCK,
    "break": TokenKind.BREAK,
    "continue": TokenKind.CONTINUE,
    "define": TokenKind.DEFINE,
    "else": TokenKind.ELSE,
    "end": TokenKind.END,
    "if": TokenKind.IF,
    "range": TokenKind.RANGE,
    "template": TokenKind.TEMPLATE,
    "with": TokenKind.WITH,
}
_SYMBOLS: Final = {
    "=": TokenKind.ASSIGN,
    "|": TokenKind.PIPE,
    "(": TokenKind.LEFT_PAREN,
    ")": TokenKind.RIGHT_PAREN,
    ",": TokenKind.COMMA,
}


class Token(NamedTuple):
    """A token and its character offset in the template."""

    kind: TokenKind
    text: str
    offset: int

    def __str__(self) -> str:
        if self.kind.value.startswith("`") or self.kind in (TokenKind.SPACE, TokenKind.END_OF_TEXT):
            return self.kind.value
        return f"the {self.kind.value} {quote_snippet(self.text)}"


def tokenize(text: str) -> Iterator[Token]:
    """Yield the tokens of `text`, ending with END_OF_TEXT.

    Raises:
        TemplateSyntaxError: Go's lexer would reject the text.
    """
    pos = 0
    while (opening := text.find(_OPEN, pos)) >= 0:
        inside = opening + len(_OPEN)
        trims = text[inside : inside + 1] == "-" and text[inside + 1 : inside + 2] in tuple(_SPACES)
        shown = text[pos:opening].rstrip(_SPACES) if trims else text[pos:opening]
        if shown:
            yield Token(TokenKind.TEXT, shown, pos)
        inside += 2 if trims else 0
        if text.startswith("/*", inside):
            pos = _ActionLexer(text, inside).comment_end()
            continue
        yield Token(TokenKind.OPEN, _OPEN, opening)
        action = _ActionLexer(text, inside)
        yield from action.tokens()
        pos = action.pos
    if pos < len(text):
        yield Token(TokenKind.TEXT, text[pos:], pos)
    yield Token(TokenKind.END_OF_TEXT, "", len(text))


class _ActionLexer:
    """Scans the text between `{{` and `}}`. `pos` is the offset of the next character."""

    def __init__(self, text: str, pos: int) -> None:
        self.text = text
        self.pos = pos
        self.parens = 0

    def tokens(self) -> Iterator[Token]:
        """Yield tokens up to and including `}}`. After `-}}`, also skip any following whitespace."""
        while not self._at_close():
            if self.pos >= len(self.text):
                raise self._error("a `{{` is not closed with `}}`")
            yield self._next()
        if self.parens:
            raise self._error("a `(` is not closed")
        start = self.pos
        self._skip_close()
        yield Token(TokenKind.CLOSE, _CLOSE, start)

    def comment_end(self) -> int:
        """Skip a comment and return the offset of the text after it."""
        end = self.text.find("*/", self.pos + 2)
        if end < 0:
            raise self._error("a comment is not closed")
        self.pos = end + 2
        if not self._at_close():
            raise self._error("expected `}}` directly after `*/`")
        self._skip_close()
        return self.pos

    def _at_close(self) -> bool:
        return self.text.startswith(_CLOSE, self.pos) or self._trims()

    def _trims(self) -> bool:
        return self._peek() in _SPACES and self.text.startswith("-" + _CLOSE, self.pos + 1)

    def _skip_close(self) -> None:
        trims = self._trims()
        self.pos += len(_CLOSE) + (2 if trims else 0)
        if trims:
            self._accept_run(_SPACES)

    def _next(self) -> Token:
        start = self.pos
        kind = self._scan()
        return Token(kind, self.text[start : self.pos], start)

    def _scan(self) -> TokenKind:
        character = self._peek()
        if character in _SPACES:
            return self._space()
        if character in '"`':
            return self._string(character)
        if character in "+-0123456789" or (character == "." and self._peek(1) in "0123456789"):
            return self._number()
        if character == "$" or character == ".":
            return self._name(TokenKind.VARIABLE if character == "$" else TokenKind.FIELD)
        if is_alphanumeric(character):
            return self._word()
        return self._constant_or_symbol(character)

    def _constant_or_symbol(self, character: str) -> TokenKind:
        self.pos += 1
        if character == "'":
            self._skip_quoted("'", "a character constant")
            return TokenKind.NUMBER
        if character == ":":
            if self._peek() != "=":
                raise self._error("expected `=` after `:`")
            self.pos += 1
            return TokenKind.DECLARE
        self.parens += {"(": 1, ")": -1}.get(character, 0)
        if self.parens < 0:
            raise self._error("unmatched `)`")
        if character in _SYMBOLS:
            return _SYMBOLS[character]
        if character.isascii() and is_printable(ord(character)):
            return TokenKind.CHARACTER
        raise self._error(f"unexpected character U+{ord(character):04X} in an action")

    def _space(self) -> TokenKind:
        start = self.pos
        self._accept_run(_SPACES)
        # Leave the last space for the ` -}}` trim marker. `_at_close` handles a single space.
        if self.pos - start > 1 and self.text.startswith("-" + _CLOSE, self.pos):
            self.pos -= 1
        return TokenKind.SPACE

    def _string(self, quote: str) -> TokenKind:
        self.pos += 1
        if quote == '"':
            self._skip_quoted('"', "a string")
            return TokenKind.STRING
        end = self.text.find("`", self.pos)
        if end < 0:
            raise self._error("a raw string is not closed")
        self.pos = end + 1
        return TokenKind.STRING

    def _skip_quoted(self, quote: str, what: str) -> None:
        text, pos = self.text, self.pos
        while pos < len(text) and text[pos] != "\n":
            if text[pos] == quote:
                self.pos = pos + 1
                return
            pos += 2 if text[pos] == "\\" and text[pos + 1 : pos + 2] != "\n" else 1
        raise self._error(f"{what} is not closed on its line")

    def _word(self) -> TokenKind:
        start = self.pos
        self._skip_name()
        return _WORDS.get(self.text[start : self.pos], TokenKind.IDENTIFIER)

    def _name(self, kind: TokenKind) -> TokenKind:
        self.pos += 1
        if self._at_terminator():
            return TokenKind.VARIABLE if kind is TokenKind.VARIABLE else TokenKind.DOT
        self._skip_name()
        return kind

    def _skip_name(self) -> None:
        while (character := self._peek()) and is_alphanumeric(character):
            self.pos += 1
        if not self._at_terminator():
            raise self._error(f"{quote_snippet(self._peek())} cannot follow a name")

    def _at_terminator(self) -> bool:
        character = self._peek()
        return not character or character in _TERMINATORS or self.text.startswith(_CLOSE, self.pos)

    def _number(self) -> TokenKind:
        start = self.pos
        is_number = self._scan_number()
        if is_number and self._peek() in tuple("+-"):
            is_number = self._scan_number() and self.text[self.pos - 1] == "i"
        if not is_number:
            raise self._error(f"invalid number {quote_snippet(self.text[start : self.pos + 1])}")
        return TokenKind.NUMBER

    def _scan_number(self) -> bool:
        self._accept("+-")
        base = self._peek(1).lower() if self._peek() == "0" else ""
        digits = _BASE_DIGITS.get(base, _DECIMAL)
        self.pos += 2 if digits is not _DECIMAL else 0
        self._accept_run(digits)
        if self._accept("."):
            self._accept_run(digits)
        exponent = {_DECIMAL: "eE", _BASE_DIGITS["x"]: "pP"}.get(digits, "")
        if self._accept(exponent):
            self._accept("+-")
            self._accept_run(_DECIMAL)
        self._accept("i")
        return not (self._peek() and is_alphanumeric(self._peek()))

    def _peek(self, ahead: int = 0) -> str:
        return self.text[self.pos + ahead : self.pos + ahead + 1]

    def _accept(self, characters: str) -> bool:
        character = self._peek()
        accepted = bool(character) and character in characters
        self.pos += accepted
        return accepted

    def _accept_run(self, characters: str) -> None:
        text, pos, end = self.text, self.pos, len(self.text)
        while pos < end and text[pos] in characters:
            pos += 1
        self.pos = pos

    def _error(self, message: str) -> TemplateSyntaxError:
        return TemplateSyntaxError(message, *line_and_column(self.text, min(self.pos, len(self.text))))


class TokenStream:
    """A token reader with lookahead. After the last token, it keeps returning END_OF_TEXT."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._tokens = tokenize(text)
        self._ahead: list[Token] = []
        self._last = Token(TokenKind.END_OF_TEXT, "", 0)

    def next(self) -> Token:
        """Consume the next token."""
        self._last = self._ahead.pop() if self._ahead else next(self._tokens, self._last)
        return self._last

    def next_word(self) -> Token:
        """Skip whitespace and consume the next token."""
        while (token := self.next()).kind is TokenKind.SPACE:
            pass
        return token

    def peek(self) -> Token:
        """Return the next token without consuming it."""
        token = self.next()
        self.push_back(token)
        return token

    def peek_word(self) -> Token:
        """Skip whitespace and return the next token without consuming it."""
        token = self.next_word()
        self.push_back(token)
        return token

    def push_back(self, *tokens: Token) -> None:
        """Put consumed tokens back. The last token passed is the next one to be read."""
        self._ahead.extend(tokens)

    def expect(self, kind: TokenKind, where: str) -> Token:
        """Consume the next non-space token, and fail unless it has the given kind."""
        token = self.next_word()
        if token.kind is not kind:
            self.unexpected(token, where)
        return token

    def unexpected(self, token: Token, where: str) -> NoReturn:
        """Raise TemplateSyntaxError for an unexpected token. `where` names the construct being parsed."""
        self.fail(f"{token} is not expected {where}", token)

    def fail(self, message: str, token: Token) -> NoReturn:
        """Raise TemplateSyntaxError at `token`."""
        raise TemplateSyntaxError(message, *line_and_column(self._text, token.offset))
