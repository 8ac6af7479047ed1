"""Split text that the renderer does not run into units, and digest each by its meaning.

A unit is a YAML document, a Terraform block or a shell command, with the variables and files that it uses.
Its digest ignores comments, formatting, key order and file names. See `Gap.grants` for how digests are used.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from kagent_render.common.formats.json import text_digest
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml

CREDENTIAL_KEY: Final = re.compile(r"(?i)(api_?key|access_?key|password|token|(client|cookie)_?secret)$")
"""Matches the name of a Helm value that holds one credential, and so cannot configure anything."""

_QUOTED: Final = r""""(?:\\.|\$\{[^{}\n]*\}|[^"\\\n])*+"|'[^'\n]*'"""
_HEREDOC: Final = r"""<<-? ?["']?(?P<end>\w+)["']?[^\n]*\n(?s:.*?)^[ \t]*(?P=end)\b"""
# A template engine also runs the actions in a comment, and they can print a line break.
_COMMENT: Final = re.compile(rf"({_QUOTED})|\{{\{{-? ?/\*(?s:.*?)\*/ ?-?\}}\}}|(?<!\S)#(?!.*\{{[{{%]).*")
_CODE_TOKEN: Final = re.compile(
    rf"(?m)(?:#(?![A-Z]\w*:)|//).*|/\*(?s:.*?)\*/|({_HEREDOC}|{_QUOTED}|[\w.-]+|\S|\n)"
)
COMMAND: Final = re.compile(rf"""(?m)(?:{_HEREDOC}|\\\n|\|\n|=\([^()]*\)|{_QUOTED}|(?<=[ =])'[^']*'|.)+""")
_SHELL_WORD: Final = re.compile(rf"(?m)({_HEREDOC}|\S+)")
_WAIT_FLAG: Final = re.compile(r"\\\n|--(wait|atomic|debug|create-namespace|timeout[ =]\S+)(?!\S)")
_INERT_KEYS: Final = ("sops", "syncPolicy", "ignoreDifferences", "dependsOn", "interval")
_INERT_ATTRIBUTES: Final = ("depends_on", "description", "tags", "timeout", "wait")
_MAX_DEPTH: Final = 50


@dataclass(eq=False)
class Unit:
    """A statement of a program, as the words that are left without comments and formatting."""

    path: str
    words: list[str]

    @property
    def text(self) -> str:
        """The words, separated by spaces."""
        return " ".join(self.words)


def digest_units(units: Iterable[object]) -> frozenset[str]:
    """Return a digest of each unit. A unit is JSON-like data, in which bytes are the content of a file."""
    return frozenset(text_digest(ascii(normalize(unit))) for unit in units)


def normalize(value: object) -> object:
    """Return data with sorted keys and parsed files, and without sync options or encrypted credentials."""
    if isinstance(value, bytes):
        with suppress(YAMLInvalidError):
            documents = [document.value for document in read_yaml(value, strict=False) if document.value]
            if all(isinstance(document, dict | list) for document in documents) and b"{{" not in value:
                return normalize(documents)
        return strip_comments(value.decode(errors="backslashreplace"))
    if isinstance(value, dict):
        result = {}
        for key, item in sorted(value.items()):
            is_rotatable = CREDENTIAL_KEY.search(key) and str(item).startswith("ENC[")
            if key not in _INERT_KEYS:
                result[key] = "encrypted" if is_rotatable else normalize(item)
        return result
    if isinstance(value, list | tuple):
        return [normalize(item) for item in value]
    # Inline values, patches and templates are files in a string.
    return strip_comments(value) if isinstance(value, str) and "\n" in value else value


def strip_comments(text: str) -> str:
    """Remove the comments and blank lines of YAML, a template of it, or a shell script."""
    lines = _COMMENT.sub(r"\1", "\n".join(text.splitlines())).splitlines()
    return textwrap.dedent("\n".join(line.rstrip() for line in lines if line.strip()))


def split_commands(path: str, text: str) -> Iterator[Unit]:
    """Yield the commands of a script, each with its continuation lines and here-documents."""
    for command in COMMAND.finditer(strip_comments(text)):
        words = _SHELL_WORD.findall(_WAIT_FLAG.sub(" ", command[0]))
        yield Unit(path, [word if is_heredoc else word.replace('"', "") for word, is_heredoc in words])


def split_code(text: str) -> list[str]:
    """Return the tokens and line breaks of Terraform, Jsonnet or a similar language, without comments."""
    return [token for token, _ in _CODE_TOKEN.findall(text) if token]


def split_statements(tokens: Iterator[str], depth: int = 0) -> list[list[str]]:
    """Group Terraform's tokens into statements, up to the bracket that closes the current block."""
    statements: list[list[str]] = [[]]
    for word in tokens:
        if word in ("}", "]", ")") and depth:
            break
        if word in ("\n", ","):
            statements.append([])
        elif word in ("{", "[", "(") and depth < _MAX_DEPTH:
            inner = split_statements(tokens, depth + 1)
            if word == "{":
                # The sort is stable, because the last of several `set` blocks wins.
                inner.sort(key=lambda statement: statement[0])
            statements[-1].append(word)
            for statement in inner:
                if depth or statement[0] not in _INERT_ATTRIBUTES or statements[-1][0] != "resource":
                    statements[-1] += [*statement, ","]
            statements[-1].append("}")
        else:
            statements[-1].append(word)
    return [statement for statement in statements if statement]
