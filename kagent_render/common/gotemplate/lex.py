"""Split a Go template into tokens in linear time.

For example, `Hi {{ .AgentName }}` becomes TEXT, OPEN, SPACE, FIELD, SPACE and CLOSE. Spaces are tokens
because they matter: `.A.B` is one value, while `.A .B` is two.

`tokenize` finds each *action*, which is Go's term for the part between `{{` and `}}`, and `_ActionLexer`
splits it. The parser reads the result through a `TokenStream`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import Enum
from typing import Final, NamedTuple, NoReturn

from kagent_render.common.gotemplate.errors import TemplateSyntaxError, line_and_column, quote_snippet
from kagent_render.common.gotemplate.runes import is_alphanumeric, is_printable

_SPACES: Final = " \t\r\n"
# A `-` that a space separates from the action trims the whitespace outside the braces.
_OPEN: Final = re.compile(r"\{\{(?P<trim>-[ \t\r\n])?")
_CLOSE: Final = re.compile(r"\}\}|[ \t\r\n]-\}\}[ \t\r\n]*")
_SPACE: Final = re.compile(r"[ \t\r\n]+(?!-\}\})")
"""Matches whitespace, except the space that belongs to a closing ` -}}`."""
_AFTER_NAME: Final = re.compile(r"[ \t\r\n.,|:()]|\}\}|\Z")
"""Matches what may follow a name. `.Name|len` is valid, but `.my-name` is not."""
_NUMBER_START: Final = re.compile(r"[-+0-9]|\.[0-9]")
# Like Go's lexer, this accepts too much. `parse_number` rejects the rest.
_NUMBER: Final = re.compile(
    r"""
    [-+]?
    (?: 0x [0-9a-f_]* (?: \. [0-9a-f_]* )? (?: p [-+]? [0-9_]* )?
      | 0o [0-7_]*    (?: \. [0-7_]* )?
      | 0b [01_]*     (?: \. [01_]* )?
      |    [0-9_]*    (?: \. [0-9_]* )?    (?: e [-+]? [0-9_]* )?
    ) (?-i: i )?
    """,
    re.VERBOSE | re.IGNORECASE | re.ASCII,
)
_QUOTED: Final = {
    '"': (re.compile(r'"(?>\\.|[^"\\\n])*+"'), "a string is not closed on its line"),
    "'": (re.compile(r"'(?>\\.|[^'\\\n])*+'"), "a character constant is not closed on its line"),
    "`": (re.compile(r"`[^`]*`"), "a raw string is not closed"),
}
"""The pattern of a literal and the error if it does not match, by its opening quote."""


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
    ".": TokenKind.DOT,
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
    while opening := _OPEN.search(text, pos):
        before = text[pos : opening.start()]
        if shown := before.rstrip(_SPACES) if opening["trim"] else before:
            yield Token(TokenKind.TEXT, shown, pos)
        action = _ActionLexer(text, opening.end())
        if text.startswith("/*", opening.end()):
            action.skip_comment()
        else:
            yield Token(TokenKind.OPEN, "{{", opening.start())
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
        while not _CLOSE.match(self.text, self.pos):
            start = self.pos
            kind = self._scan()
            yield Token(kind, self.text[start : self.pos], start)
        if self.parens:
            raise self._error("a `(` is not closed")
        yield Token(TokenKind.CLOSE, "}}", self.pos)
        self._accept(_CLOSE)

    def skip_comment(self) -> None:
        """Move to the text after a comment."""
        end = self.text.find("*/", self.pos + 2)
        if end < 0:
            raise self._error("a comment is not closed")
        self.pos = end + 2
        if not self._accept(_CLOSE):
            raise self._error("expected `}}` directly after `*/`")

    def _scan(self) -> TokenKind:
        """Consume one token and return its kind."""
        character = self._peek()
        if not character:
            raise self._error("a `{{` is not closed with `}}`")
        if self._accept(_SPACE):
            return TokenKind.SPACE
        if character in _QUOTED:
            pattern, problem = _QUOTED[character]
            if not self._accept(pattern):
                self.pos += 1
                raise self._error(problem)
            # In Go, a character constant such as `'a'` is a number.
            return TokenKind.NUMBER if character == "'" else TokenKind.STRING
        if _NUMBER_START.match(self.text, self.pos):
            return self._number()
        if character in "$." or is_alphanumeric(character):
            return self._name()
        return self._symbol(character)

    def _symbol(self, character: str) -> TokenKind:
        self.pos += 1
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

    def _name(self) -> TokenKind:
        """Consume a keyword, a function's name, a `$variable` or a `.Field`."""
        start = self.pos
        self.pos += 1
        while is_alphanumeric(self._peek()):
            self.pos += 1
        if not _AFTER_NAME.match(self.text, self.pos):
            raise self._error(f"{quote_snippet(self._peek())} cannot follow a name")
        name = self.text[start : self.pos]
        if name in _WORDS:
            return _WORDS[name]
        return {"$": TokenKind.VARIABLE, ".": TokenKind.FIELD}.get(name[0], TokenKind.IDENTIFIER)

    def _number(self) -> TokenKind:
        start = self.pos
        self._accept(_NUMBER)
        is_valid = True
        if self._peek() in ("+", "-"):  # Only a complex number, such as `1+2i`, may continue.
            is_valid = self._accept(_NUMBER).endswith("i")
        if not is_valid or is_alphanumeric(self._peek()):
            raise self._error(f"invalid number {quote_snippet(self.text[start : self.pos + 1])}")
        return TokenKind.NUMBER

    def _peek(self) -> str:
        return self.text[self.pos : self.pos + 1]

    def _accept(self, pattern: re.Pattern[str]) -> str:
        """Consume and return the text that a pattern matches here, if any."""
        match = pattern.match(self.text, self.pos)
        text = match[0] if match else ""
        self.pos += len(text)
        return text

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

    def expect(self, kind: TokenKind, where: str) -> None:
        """Consume the next non-space token, and fail unless it has the given kind."""
        token = self.next_word()
        if token.kind is not kind:
            self.unexpected(token, where)

    def unexpected(self, token: Token, where: str) -> NoReturn:
        """Raise TemplateSyntaxError for an unexpected token. `where` names the construct being parsed."""
        self.fail(f"{token} is not expected {where}", token)

    def fail(self, message: str, token: Token) -> NoReturn:
        """Raise TemplateSyntaxError at `token`."""
        raise TemplateSyntaxError(message, *line_and_column(self._text, token.offset))
