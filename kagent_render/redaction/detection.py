"""Find the credentials in a value or in the text of a file, so that `display.py` can hide them.

The four rules are those of "Redaction" in docs/reference/review.md. A file may be a template, a script or
invalid, so its structure is read from its indentation. Hiding a harmless value costs little, so these rules
are generous. `evidence.py` asks for more before it calls a value a credential.

The module has three sections. The first judges names: `DB_PASSWORD` holds a credential, but `TOKEN_FILE` does
not. The second judges values: a random word may be a credential, but `${TOKEN}` is not. The third finds the
names and values in each line of a file, and applies both judgments to them.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import lru_cache
from itertools import pairwise
from typing import Final, NamedTuple

import yaml

from kagent_render.redaction.credentials import find_known_tokens

Span = tuple[int, int]
"""The start and the end of a part of a text."""

PROSE: Final = ("prompt", "description", "systemMessage", "systemPrompt", "promptTemplate", "examples")
"""The fields with text that a model reads, and that a reviewer must therefore read too."""


# Names. The patterns match a name in snake case.

_NOUN: Final = re.compile(
    r"(pas+w(or|ro|o|r)?ds?|passphrase|secret|token|credentials?|creds|api_?keys?|basic_auth"
    r"|(api|auth|access|bearer)_tokens"
    r"|(access|private|master|encryption|signing|license|app|application|auth|client|subscription)_?key)(?![a-z])"
)
"""Matches a word for a credential anywhere in a name, as in `db_password` or `api_key_default`."""
_LAST_NOUN: Final = re.compile(r"(^|_)(pass|pwd?|pat|pin|sig|hmac|salt|cookie|authorization)$")
"""Matches a word that means a credential only at the end of a name: `db_pass`, but not `pass_rate`."""
_PARENT: Final = re.compile(r"(\w*_)?(password|token|secret|credential|api_?key)s?")
"""Matches the name of a mapping of credentials, such as `secrets` or `admin_passwords`."""
_DESCRIPTOR: Final = re.compile(
    r"(^|_)(name|namespace|ref|from|file|path|dir|mount|env|var|field|header|prefix|label|annotation|description"
    r"|mode|type|kind|class|format|method|provider|store|backend|manager|source|engine|policy|strategy|version"
    r"|url|uri|host|endpoint|port|region|project|image|arn|role|account|issuer|audience|scope"
    r"|timeout|ttl|interval|expir\w+|lifetime|rotation|length|limit|threshold|budget|count|size|usage"
    r"|title|command|cmd|helper|script)"
    r"s?(_|$)"
)
"""Matches a word that says where or what a credential is, as in `TOKEN_FILE`. Such a setting holds none."""
_OWNER: Final = re.compile(r"(^|_)(id|user|username|email|keys?)$")
"""Matches a setting that only identifies the owner of credentials, as in `credentials: {user: ...}`."""
_SWITCH: Final = re.compile(r"--(no|allow|enable|disable|skip|require|use)-|(?i:(--)?max)(?![a-z])")
"""Matches a setting that is only about credentials, such as `--no-token` or `maxTokens`."""
_KEY: Final = re.compile(r"(?i:(?<!topology)(?<!sort)(?<!partition)[-_]key)$|^KEY$")
"""Matches a name such as `STRIPE_KEY` as it was written, but not `sort_key` or a selector's `key`."""
_SECRET_REFERENCE: Final = re.compile(
    r"(?i:(existing|pull|tls|cert|external|sealed)[-_]?secret)"
    r"|([aA]piKey|[pP]assword|[tT]oken|[cC]redentials?)Secret(Key)?$|([pP]assword|[tT]oken)Key$"
)
"""Matches the settings that name a Secret or one of its keys, such as `apiKeySecret`."""
_IDENTIFIER: Final = re.compile(
    r"(^|_)(name|namespace|image|tag|version(_id)?|revision|ref|repository|model|host|bucket|arn|digest|checksum)s?$"
)
"""Matches the settings whose values identify something, and so are shown even if they are random."""


@lru_cache(maxsize=4096)
def to_snake_case(name: str) -> str:
    """Return `api_key` for `apiKey`, `--api-key` or the annotation `example.com/API_KEY`."""
    words = re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+", name.rpartition("/")[2])
    return "_".join(words).lower()


def is_credential_name(name: str, parent: str = "") -> bool:
    """Return whether a setting's name, or that of the mapping around it, says that it holds a credential."""
    words = to_snake_case(name)
    if _SECRET_REFERENCE.search(name) or _SWITCH.match(name):
        return False
    if _LAST_NOUN.search(words) or _KEY.search(name):
        return True
    # Any other word after the noun only says whose it is, as in `API_KEY_DEFAULT`.
    if any(not _DESCRIPTOR.search(words[noun.end() :]) for noun in _NOUN.finditer(words)):
        return True
    # In `credentials: {admin: ...}`, only the parent says what the value is.
    is_inside = _PARENT.fullmatch(to_snake_case(parent)) and not _SECRET_REFERENCE.search(parent)
    return bool(is_inside) and not _DESCRIPTOR.search(words) and not _OWNER.search(words)


def is_identifier_name(name: str) -> bool:
    """Return whether a setting names an object, an image or a version."""
    return bool(_IDENTIFIER.search(to_snake_case(name)))


# Values

_SCHEME: Final = r"(?i:(?:bearer|basic|token) +)?"
_PLACEHOLDER: Final = re.compile(
    rf"{_SCHEME}("
    r"\$+(\{[^{}:]*(:[-=?]?)?\}|\{\{.*\}\}|[A-Z_][A-Z_\d]*|[a-z_]+|\d|\(.*)|%s"  # A shell, Flux or CI.
    r"|\{[{%].*|<[^<>]*>|os\.environ/\w+"  # A template.
    r")|"
)
"""Matches an empty string, or a placeholder such as `${TOKEN}`, `{{ .Values.key }}` or `<your key>`."""
_OPENING: Final = re.compile(r"\{.*|\[\]?|[|>][-+\d]*|<<-?['\"]?\w+['\"]?")
"""Matches the start of a mapping, a list or a block, such as `{`, `[`, `|-` or `<<EOF`."""
_TERRAFORM: Final = re.compile(r"(\w+\()*((var|local|data|module|each|[a-z]+_\w+)\.\w.*|file\(.*)")
"""Matches a Terraform expression, such as `var.token` or `file(...)`."""
_SETTING: Final = re.compile(
    r"(?i)true|false|yes|no|on|off|0|1|null|none|enabled|disabled|required|optional|read|write|string"
    r"|\w+://\S*|[.~]?/\S+/\S+"
)
"""Matches a switch, a URL or a path. The rules for text search a URL for its password."""


def is_literal(value: str) -> bool:
    """Return whether a value could itself be a credential, unlike a variable, a switch or a path."""
    return not _PLACEHOLDER.fullmatch(value.strip()) and not _SETTING.fullmatch(value.strip())


_TOKEN: Final = re.compile(r"\s*(?i:(?:bearer|basic|token|apikey|bot) +)?([!-~\w]+)\s*")
"""Matches one word after an optional scheme, and captures `abc` in `Bearer abc`."""
_SHELL_SYNTAX: Final = re.compile(r"[;|&<>`]|\$[({]|\$IFS")
"""Matches what lets a single word run a command, as in `a;b`, `$(a)` or `cat$IFS/file`."""


def find_single_token(text: str, start: int, end: int) -> Span | None:
    """Return the token that makes up `text[start:end]`, after any scheme such as `Bearer`, or else None.

    Text with spaces or shell syntax may be a command or an instruction, which a reviewer must read.
    """
    match = _TOKEN.fullmatch(text, start, end)
    return match.span(1) if match and not _SHELL_SYNTAX.search(match[1]) else None


_LONG_HEXADECIMAL: Final = re.compile(r"[\da-f]{64}|[\da-f]{128}")
_DIGEST_NAME: Final = re.compile(r"(?i)sha|hash|digest|sum|commit|rev|print|pin|annotation|id$")
"""Matches a name under which hexadecimal digits are expected, such as `checksum` or `fingerprint`."""


def is_credential(value: str, name: str, parent: str = "") -> bool:
    """Return whether the whole value of a setting is a credential. `parent` names the mapping around it."""
    # `openssl rand -hex 32` looks like a digest, so only its name can say that it is one.
    if name and _LONG_HEXADECIMAL.fullmatch(value):
        is_digest = _DIGEST_NAME.search(name) or _DIGEST_NAME.search(parent) or is_identifier_name(name)
        if not is_digest:
            return True
    return is_literal(value) and is_credential_name(name, parent)


_MIN_RANDOM_LENGTH: Final = 16
_CANDIDATE: Final = re.compile(
    # Only base64 that stands alone may have slashes. Elsewhere they separate the parts of a path.
    r"(?<![\w./+-])(?=[A-Za-z\d+/]{16,}+(?![\w.-]))(?P<base64>[A-Za-z\d+/]++=*)|[\w+-]{16,}+=*"
)
_DIGEST: Final = re.compile(r"[\da-f]{40}|[\da-f]{64}|[\da-f]{128}")
"""Matches a SHA-1, SHA-256 or SHA-512 digest, such as the hash of a commit."""
_COMMON_PAIR: Final = re.compile(
    r"a[bcdfgiklmnprstuvy]|b[aeilorsu]|c[acehikloprstuy]|d[adeilmorsuy]|e[abcdefgilmnopqrstuvwx]"
    r"|f[aefilorstuy]|g[aeghilmnorsu]|h[aeiortu]|i[abcdefglmnoprstvxz]|j[e]|k[eisu]|l[adeilostuy]"
    r"|m[abeilmopsu]|n[acdefgiklnorstuvy]|o[abcdfgijklmnoprstuvwy]|p[aehiloprstu]|q[u]"
    r"|r[abcdefgiklmnoprstuvwy]|s[acehiklopstuy]|t[acdehiloprstuwy]|u[abcdegilmnprst]|v[aeio]|w[aehinors]"
    r"|x[ceipt]|y[imps]|z[ae]"
)
"""Matches the 280 pairs of letters, out of 676, that make up nearly all of technical English."""


def is_random(text: str, min_length: int = _MIN_RANDOM_LENGTH) -> bool:
    """Return whether a program generated some letters and digits. What a person writes is mostly words."""
    if len(text) < min_length or _DIGEST.fullmatch(text) or len(set(text)) < 6:
        return False
    readable = 0
    for word in re.findall(r"[A-Z]?[a-z]{2,}|[A-Z]{3,}(?![a-z])|\d{8,}", text):
        pairs = ["".join(pair) for pair in pairwise(word.lower())]
        rare = [pair for pair in pairs if not _COMMON_PAIR.match(pair)]
        # A long number is readable, and so is a word in which under a quarter of the pairs are rare.
        if word.isdigit() or (len(word) > 2 and len(rare) * 4 < len(pairs)):
            readable += len(word)
    is_hexadecimal = re.fullmatch(r"[\da-fA-F]+", text) and not text.isdigit()
    return bool(is_hexadecimal) or readable < 0.6 * len(text)


def find_random_words(text: str) -> Iterator[Span]:
    """Yield the long words that look generated, other than digests and the parts of a host name."""
    in_hosts: set[int] = set()
    for host in re.finditer(r"://[\w.-]++(?![^\s/]{0,300}@)", text):
        in_hosts.update(range(*host.span()))
    for match in _CANDIDATE.finditer(text):
        if match.start() in in_hosts:
            continue
        parts = re.split(r"[-_+=/]+", match[0].rstrip("="))
        whole = "".join(parts)
        # A separator may be one of the key's own characters. A name has many more of them.
        is_one_key = len(whole) >= 5 * len(parts) and whole not in (whole.lower(), whole.upper())
        # Hexadecimal digits in one case are a digest or a UUID, beside the words of a name.
        letters = "".join(part for part in parts if not re.fullmatch(r"[\da-f]{4,}", part))
        if is_one_key and is_random(whole if len(parts) == 1 else letters):
            yield match.span()
            continue
        for part in re.finditer(r"[A-Za-z\d]{16,}=*", match[0]):
            if is_random(part[0].rstrip("=")):
                yield match.start() + part.start(), match.start() + part.end()


PASSWORDS: Final = re.compile(
    # In a URL, up to the last `@` before the host. Only HTTP clients are sure to end the host at `?` or `#`.
    r"(?:https?://[^\s/:]{0,200}:(?!\d*[/?#])|(?<!http)(?<!https)://[^\s/:]{0,200}:(?!\d+/))"
    r"([^\s@]{0,200}(?:@[^\s@/?#\"',]{0,200}){0,5})@(?!sha256:)"
    r"|\w:([^\s:@]{1,200})@tcp\("  # In Go's form of a MySQL address.
    r"|(?<!\S)(?:-u|--user)[ =][\"']?[\w.@-]{1,80}:(?!\d+\b)([^\s\"']+)"  # In curl's option.
    r"|\b(?:mysql\w*|sshpass|login)\b[^\n|;&]{0,200}? -p ?[\"']?([^\s\"']+)"  # Elsewhere, it is a port.
)
"""Captures `PW` in `postgres://me:PW@db`, `me:PW@tcp(db)`, `curl -u me:PW` and `mysql -pPW`.

Each form has its own group, so `match.lastindex` is the group that holds the password.
"""
_URL_PATH: Final = re.compile(r"\w://[^\s/]{1,300}(/[^\s\"'?]*)")
_UUID: Final = re.compile(r"(?i)[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}")
_CIPHERTEXT: Final = re.compile(r"ENC\[[^\]\n]*\]")
"""Matches a value that SOPS encrypted, such as `ENC[AES256_GCM,data:...]`."""
_SECRET_COMMAND: Final = re.compile(r"create secret(?:.*\\\n)*+.*")
"""Matches the rest of a `kubectl create secret` command, including its continuation lines."""
_FROM_LITERAL: Final = re.compile(r"""--from-literal[ =]["']?[\w.-]+=("[^"\n]*|'[^'\n]*|[^\s"']+)""")
"""Captures the value, with any opening quote, in `--from-literal=NAME=VALUE`."""


_ORIGIN: Final = re.compile(
    r"""
    (?P<scheme> \b [A-Za-z][A-Za-z\d+]{0,15} :// )
    (?: [^\s/?\#"']{0,400} @ )?                                # user and password
    (?P<host> (?: [\w.-]++ | \[ [\w:.%]++ \] ) (?: :\d++ )?
              (?: / | (?= [\s?\#"'`,;)\]}>] | :[\s$] | \Z ) ) )
    """,
    re.VERBOSE,
)


def find_origins(text: str) -> Iterator[Span]:
    """Yield the scheme of each URL in a text, and then its host and port with the slash after them."""
    passwords = {match.start(match.lastindex or 0) for match in PASSWORDS.finditer(text)}
    for url in _ORIGIN.finditer(text):
        yield url.span("scheme")
        # In `postgres://me:12#34@db`, what looks like a port is the start of the password.
        if passwords.isdisjoint(range(*url.span("host"))):
            yield url.span("host")


def find_credentials(text: str, name: str = "") -> Iterator[Span]:
    """Yield the credentials in a file, or inside the value of the setting `name`. They may overlap."""
    yield from find_known_tokens(text)
    for match in PASSWORDS.finditer(text):
        if is_literal(match[match.lastindex or 0]):
            yield match.span(match.lastindex or 0)
    if name in PROSE:
        yield from _find_in_lines(text, name, _LineReader.read)
        return
    yield from (match.span() for match in _CIPHERTEXT.finditer(text))
    # The path of a webhook, or of a personal MCP address, is its key.
    for url in _URL_PATH.finditer(text):
        yield from (key.span() for key in _UUID.finditer(text, *url.span(1)))
    yield from _find_secret_literals(text)
    yield from _find_in_lines(text, name, _LineReader.read)


def find_secret_data(text: str) -> Iterator[Span]:
    """Yield those results of `find_credentials` that are the data of a Secret which the text defines."""
    yield from _find_secret_literals(text)
    yield from _find_in_lines(text, "", _LineReader.read_secret_data)


def _find_secret_literals(text: str) -> Iterator[Span]:
    for command in _SECRET_COMMAND.finditer(text):
        for match in _FROM_LITERAL.finditer(text, *command.span()):
            if not _PLACEHOLDER.fullmatch(value := match[1].lstrip("\"'")):
                yield match.end() - len(value), match.end()
    if "#" in text:
        yield from _find_commented_data(text)
    if "secretgenerator" in text.lower():
        # Only a parser knows where a literal ends. If the text is no YAML, the rules for lines still apply.
        with suppress(yaml.YAMLError, RecursionError):
            yield from _find_generator_literals(text)


_COMMENT: Final = re.compile(
    r"""[ \t]*+#[-# \t]*+(?:["']?(?P<name>[\w.-]++)["']?(?:=(?=[^=\s])|:(?!\S)[ \t]*))?"""
    r"(?P<value>[^\r\x85\u2028\u2029]*)"  # YAML ends a comment at each of these characters.
)
"""Captures `db` and `otter` in `# - db=otter` and `# db: otter`. Any other comment is all value."""


def _find_commented_data(text: str) -> Iterator[Span]:
    """Yield the comments among a Secret's data, where people leave the previous password."""
    offset = 0
    for document in _DOCUMENT_START.split(text):
        lines = document.split("\n")
        comments = [line.replace("#", " ", 1) if line.lstrip().startswith("#") else "" for line in lines]
        is_secret = _SECRET_KIND.search(document)
        is_generator = re.search(r"kind\W+SecretGenerator", document)
        position = offset
        # A comment's indentation means nothing, so it belongs to whichever block the last live line is in.
        for line, live, commented in zip(lines, list_parents(lines), list_parents(comments), strict=True):
            comment = _COMMENT.match(line)
            if comment and set(live).isdisjoint(PROSE) and not _PLACEHOLDER.fullmatch(comment["value"]):
                keys = {key.lower() for key in (*live, *commented, comment["name"] or "")}
                in_literals = "literals" in keys and (is_generator or "secretgenerator" in keys)
                if in_literals or "stringdata" in keys or (is_secret and "data" in keys):
                    yield position + comment.start("value"), position + comment.end("value")
            position += len(line) + 1
        offset += len(document)


def _find_generator_literals(text: str) -> Iterator[Span]:
    """Yield the value in each `NAME=VALUE` from which a kustomization generates a Secret."""
    for root in yaml.compose_all(text, yaml.SafeLoader):
        generators = list(_list_items(root, "secretgenerator"))
        if re.search(r"kind\W+SecretGenerator", text[root.start_mark.index : root.end_mark.index]):
            generators.append(root)  # This is the same generator, in a file of its own.
        for generator in generators:
            for literal in _list_items(generator, "literals"):
                start, end = literal.start_mark.index, literal.end_mark.index
                start = text.find("=", start, end) + 1 or start
                if isinstance(literal, yaml.ScalarNode) and literal.style in ("'", '"'):
                    end -= 1
                if not _PLACEHOLDER.fullmatch(text, start, end):
                    yield start, end


def _list_items(node: yaml.Node, field: str) -> Iterator[yaml.Node]:
    """Yield the items of a list in a mapping. kustomize accepts the name of a field in any case."""
    if not isinstance(node, yaml.MappingNode):
        return
    for key, value in node.value:
        is_field = isinstance(key, yaml.ScalarNode) and key.value.lower() == field
        if is_field and isinstance(value, yaml.SequenceNode):
            yield from dict.fromkeys(value.value)  # Aliases can repeat one item thousands of times.


# Files

_DOCUMENT_START: Final = re.compile(r"(?m)^(?=(?:# ?)?---|resource |EOF)")
"""Matches before a YAML `---`, a Terraform `resource`, or the `EOF` that ends a here document."""
_SECRET_KIND: Final = re.compile(r"""kind["']?\s*[:=]\s*["']?Secret\b|kubernetes_secret""")
"""Matches `kind: Secret` in YAML, JSON or Terraform, and Terraform's `kubernetes_secret`."""
_LINE_START: Final = re.compile(r"[ \t]*(-[ \t]+)*")
_BLOCK: Final = re.compile(
    r"""variable +"(?P<variable>[\w-]+)" *\{.*"""
    r"""|(?P<block>\w+( +"[\w-]+")+) *\{.*"""
    # Without `++` and `*+`, a long word or a long gap would take quadratic time.
    r"""|["']?(?P<key>[\w./-]++)["']? *+"""
    r"""(:( +&\S+)?( +[|>][-+\d]*)?|[:=]? *(\w*[{\[(]+|<<-?\w+))[ \t]*(#.*)?"""
)
"""Matches a line of YAML, JSON or Terraform whose value is in the following lines."""
_ASSIGNMENT: Final = re.compile(
    r"""(?x) (?<![\w.-])
    (?: (?P<option> --[\w.-]{1,80} ) (?: ["']?,\ *+ | \ ++ ) (?! ["']?- | [\\|&] )
      | (?P<name> [\w.-]{1,200}+ ) \\?["']?
        (?: (?P<spaced> \ *:\ ++ | \ +[:?]?=\ ++ ) | [:?]?= | :- | (?<=["']): | :(?=[A-Za-z]) ) )
    """
)
"""Matches the start of `NAME=VALUE`, `NAME: VALUE` and `--NAME VALUE` in a file, a command or a query."""
_QUOTED: Final = re.compile(r"""(\\?["'])((?:\\\\|\\(?!\1).|(?!\1).){0,2000}+)""")
"""Matches a quoted value such as `'a b'`, and captures the quote and the text inside it."""
_WORD: Final = re.compile(
    rf"{_SCHEME}(?:\$?\{{\{{.{{0,200}}?\}}\}}|\$\{{[^{{}}]*\}}|\[[^\]{{]*\]|[^\s\"',;&}}\]\\])*+"
)
"""Matches an unquoted value up to its delimiter, and keeps `{{ .Values.key }}` in one piece."""
_REST_OF_LINE: Final = re.compile(r"(?:&\S+ +)?(.*?),?[ \t\r]*(?: #.*)?$")
"""Captures a YAML value without its anchor and comment: `a b` in `&anchor a b # comment`."""
_BRACE: Final = re.compile("[{}]")
_MAX_VALUE_LENGTH: Final = 2000
_MAX_NESTED_VALUES: Final = 4
_MAX_NEARBY_LABELS: Final = 5
_MAX_ENTRY_LINES: Final = 10
"""How many lines around a `value:` are searched for its `name:`."""
_LABELS: Final = ("name", "key", "path")
"""A variable, a header and a JSON patch give the name of their `value` in one of these."""


class _Assignment(NamedTuple):
    """A setting in a line, such as `password: otter`.

    Attributes:
        span: The columns of the value.
        parents: The keys around the setting, from the outermost one.
        brace: The column of the innermost `{` before the setting that is still open, or -1.
        is_code: Whether the value is an unquoted expression or opens a block, instead of being a literal.
    """

    name: str
    value: str
    span: Span
    parents: tuple[str, ...]
    brace: int
    is_code: bool


def list_parents(lines: Sequence[str]) -> list[tuple[str, ...]]:
    """Return the keys or blocks around each line of a file, from the outermost one."""
    found, stack = [], list[tuple[int, str]]()
    for line, following in zip(lines, [*lines[1:], ""], strict=False):
        start = _LINE_START.match(line)
        assert start is not None
        rest = line[start.end() :].rstrip()
        # A comment or a template's action may have any indentation.
        is_aside = not rest or (rest.startswith(("#", "{{", "{%")) and not start[1])
        # YAML lets a list have the indentation of its key.
        indentation = line.index("-") + 1 if start[1] else start.end()
        while stack and stack[-1][0] >= indentation and not is_aside:
            stack.pop()
        found.append(tuple(name for _, name in stack))
        is_make_target = rest.endswith(":") and following.startswith("\t")
        if (block := _BLOCK.fullmatch(rest)) and not is_make_target:
            stack.append((start.end(), block["variable"] or block["block"] or block["key"]))
    return found


def _find_in_lines(
    text: str, name: str, read: Callable[[_LineReader], Iterator[list[Span]]]
) -> Iterator[Span]:
    """Run `read` on each document of a text, and convert its columns to offsets in the whole text."""
    offset = 0
    for document in _DOCUMENT_START.split(text):
        lines = document.split("\n")
        code = ["" if line.lstrip().startswith("#") else line for line in lines]
        # What is commented out has a structure of its own.
        comments = ["" if kept else line.replace("#", " ", 1) for line, kept in zip(lines, code, strict=True)]
        versions = (code, comments) if any(comments) else (code,)
        for version in versions:
            position = offset
            for line, spans in zip(lines, read(_LineReader(document, version, name)), strict=True):
                yield from ((position + start, position + end) for start, end in spans)
                position += len(line) + 1
        offset += len(document)


class _LineReader:
    """Finds the credentials in each line of one YAML document, Terraform resource or value."""

    def __init__(self, document: str, lines: Sequence[str], name: str) -> None:
        self._lines = lines
        self._name = name
        self._parents = list_parents(lines)
        self._assignments = list(map(list_assignments, lines, self._parents))
        self._labels = [[found for found in line if found.name in _LABELS] for line in self._assignments]
        self._is_secret = bool(_SECRET_KIND.search(document))
        # In an ExternalSecret, or beside a `secretName`, `secretKey` only says which of a Secret's keys.
        self._refers_to_secret = "remoteRef" in document or "secretName" in document

    def read(self) -> Iterator[list[Span]]:
        """Yield the columns of the credentials in each line."""
        for index, line in enumerate(self._lines):
            is_prose = not {self._name, *self._parents[index]}.isdisjoint(PROSE)
            yield list(self._read_prose(index) if is_prose else self._read_code(index)) if line else []

    def read_secret_data(self) -> Iterator[list[Span]]:
        """Do the same as `read`, but only for the lines that have the data of a Secret."""
        for index, spans in enumerate(self.read()):
            places = [self._parents[index], *(found.parents for found in self._assignments[index])]
            yield spans if any(map(self._is_secret_data, places)) else []

    def _read_prose(self, index: int) -> Iterator[Span]:
        """Hide a named value only if it is random. `password: ask for it` is an instruction."""
        for found in self._assignments[index]:
            if is_credential_name(found.name):
                for start, end in find_random_words(" ".join(found.value.split(" ")[:2])):
                    yield found.span[0] + start, found.span[0] + end

    def _read_code(self, index: int) -> Iterator[Span]:
        """Yield the credentials in a line that is not prose: named values, random words and list items."""
        line, assignments = self._lines[index], self._assignments[index]
        in_identifiers: set[int] = set()
        for found in assignments:
            if self._is_credential(found, index):
                yield found.span
            elif is_identifier_name(found.name) and not re.search(r"://|[{ ]", found.value):
                in_identifiers.update(range(*found.span))
        if is_identifier_name(self._name) and len(self._lines) == 1 and not re.search("://| ", line):
            in_identifiers.update(range(len(line)))
        for start, end in find_random_words(line):
            is_key = line.startswith(": ", end)
            if not is_key and start not in in_identifiers:
                yield start, end
        yield from self._read_unnamed(index)

    def _read_unnamed(self, index: int) -> Iterator[Span]:
        """Judge an item of a list, or a line of a block, by the option before it or the key above it."""
        parents, assignments = self._parents[index], self._assignments[index]
        item = _read_item(self._lines[index])
        is_named = any(found.value for found in assignments) or _BLOCK.fullmatch(item[0])
        if _OPENING.fullmatch(item[0]) or not any(map(str.isalnum, item[0])):
            return
        if self._is_secret_data(parents[:-1]) or (not is_named and self._is_secret_data(parents)):
            if not _PLACEHOLDER.fullmatch(item[0]):
                yield item.span()
        elif not is_named and is_literal(item[0]) and not item[0].startswith("--"):
            option = _read_item(self._lines[index - 1])[0] if index else ""
            names = [option] if re.fullmatch(r"--[\w.-]+", option) else list(parents[-1:])
            # This line is in a block below `value: |`, so its name is beside the line that opens the block.
            if names == ["value"]:
                opening = next((at for at in range(index, 0, -1) if len(self._parents[at]) < len(parents)), 0)
                names = self._list_labels(opening, -1, 0)
            if any(" " not in name and is_credential_name(name) for name in names):
                yield item.span()

    def _is_secret_data(self, parents: Sequence[str]) -> bool:
        if "stringData" in parents or ("literals" in parents and "secretGenerator" in parents):
            return True
        return self._is_secret and not {"data", "binary_data"}.isdisjoint(parents)

    def _is_credential(self, found: _Assignment, index: int) -> bool:
        name, parent = found.name, "".join(found.parents[-1:])
        if found.is_code:
            return False
        if self._is_secret_data(found.parents) or (name == "value" and parent == "set_sensitive"):
            return not _PLACEHOLDER.fullmatch(found.value)
        if name == "secretKey" and self._refers_to_secret:
            return False
        names = [name]
        # A variable's `value` is named by the `name` beside it, and Terraform's `default` by its block.
        if name in ("value", "default"):
            names = self._list_labels(index, found.brace, found.span[0]) or [parent]
            # A JSON patch gives the keys around its value as a path, such as `/stringData/host`.
            if any(self._is_secret_data(label.split("/")[1:]) for label in names):
                return not _PLACEHOLDER.fullmatch(found.value)
        elif self._lines[index].endswith(("?key=", "&key="), 0, found.span[0]):
            names = ["api_key"]
        return any(is_credential(found.value, name, "" if " " in parent else parent) for name in names)

    def _list_labels(self, index: int, brace: int, column: int) -> list[str]:
        """Return what the `value` at `column` may be called: each of `_LABELS` in its mapping or block."""

        def read(at: int) -> list[_Assignment]:
            # Minified JSON has thousands of labels in one line, and only the nearest ones can be meant.
            middle = bisect_left(self._labels[at], column, key=lambda found: found.span[0])
            return self._labels[at][max(middle - _MAX_NEARBY_LABELS, 0) : middle + _MAX_NEARBY_LABELS]

        labels = [found for found in read(index) if found.brace == brace]
        if labels:
            return [found.value for found in labels]
        depth, is_first = _measure_indentation(self._lines[index])
        # The mapping starts at a list marker or at a line that is indented less. Either may have the label.
        if not is_first:
            for at in reversed(range(max(index - _MAX_ENTRY_LINES, 0), index)):
                indentation, is_item = _measure_indentation(self._lines[at], depth)
                labels += read(at) if indentation <= depth else ()
                if indentation < depth or (is_item and indentation == depth):
                    break
        for at in range(index + 1, min(index + _MAX_ENTRY_LINES, len(self._lines))):
            indentation, is_item = _measure_indentation(self._lines[at], depth)
            if indentation < depth or (is_item and indentation == depth):
                break
            labels += read(at) if indentation == depth or brace >= 0 else ()
        return [found.value for found in labels]


def _measure_indentation(line: str, default: int = 0) -> tuple[int, bool]:
    """Return where a line starts after any list markers, and whether it has one."""
    start = _LINE_START.match(line)
    assert start is not None
    rest = line[start.end() :].rstrip()
    # A template's action may have any indentation.
    is_aside = not start[1] and (not rest or rest.startswith(("{{", "{%")))
    return default if is_aside else start.end(), bool(start[1])


def _read_item(line: str) -> re.Match[str]:
    """Match what a line has between its list marker and any comma, without quotes."""
    start = re.match(r"""[ \t]*(-[ \t]+)*["']?""", line)
    assert start is not None
    item = re.compile(".*").match(line, start.end(), max(start.end(), len(line.rstrip(" \t\r,\"'"))))
    assert item is not None
    return item


def list_assignments(line: str, parents: tuple[str, ...]) -> list[_Assignment]:
    """Return each `NAME=VALUE`, `NAME: VALUE` and `--NAME VALUE` in a line below the keys `parents`."""
    assignments: list[_Assignment] = []
    position = 0
    braces: list[tuple[str, int]] = []  # The name before each open one, as in `stringData: {a: b}`.
    name = ""
    matches = list(_ASSIGNMENT.finditer(line))
    open_ends: list[int] = []  # Where the values end that the current setting is a part of.
    for index, match in enumerate(matches):
        for brace in _BRACE.finditer(line, position, match.start()):
            # Only the innermost braces are kept, which bounds the work for a line that is full of them.
            braces = [*braces[-20:], (name, brace.start())] if brace[0] == "{" else braces[:-1]
            name = ""
        position, name = match.end(), match["option"] or match["name"]
        # In an image or an ARN, a colon without a space separates the parts of one name.
        if match[0].endswith(":") and line[match.start() - 1 : match.start()] in ("/", ":"):
            continue
        # In `a=b=c=...`, each value contains all the later settings. To avoid reading the same text thousands
        # of times, a deeply nested value stops early. It keeps the next `=`, which may be Base64's padding.
        open_ends = [end for end in open_ends if end > position]
        limit = position + _MAX_VALUE_LENGTH
        if len(open_ends) >= _MAX_NESTED_VALUES and index + 2 < len(matches):
            limit = min(limit, matches[index + 2].start())
        quoted = _QUOTED.match(line, position)
        span = quoted.span(2) if quoted else _find_bare_value(line, match, limit, is_first=not assignments)
        open_ends.append(span[1])
        value = line[span[0] : span[1]]
        is_code = not quoted and (
            _OPENING.fullmatch(value) or ("=" in match[0] and _TERRAFORM.fullmatch(value))
        )
        around = (*parents, *(outer for outer, _ in braces if outer))
        assignments.append(
            _Assignment(name, value, span, around, braces[-1][1] if braces else -1, bool(is_code))
        )
    return assignments


def _find_bare_value(line: str, assignment: re.Match[str], limit: int, *, is_first: bool) -> Span:
    """Return the extent of a value that does not start with a quote. It ends by the column `limit`."""
    start, before = assignment.end(), line[assignment.start() - 1 : assignment.start()]
    word = _WORD.match(line, start, limit)
    span = word.span() if word else (start, start)
    # In `--set "a.password=b c"`, the quotes are around the name too. Helm ends the value at the next name.
    if (
        before in ("'", '"')
        and "=" in assignment[0]
        and before not in assignment[0]
        and is_literal(line[start : span[1]])
    ):
        rest = re.compile(rf"(?:(?!{before}|,[\w.-]+=|\\n).)*").match(line, start, limit)
        return rest.span() if rest else span
    if assignment["spaced"] and is_first and not line[: assignment.start()].strip(" \t-\"'"):
        rest = _REST_OF_LINE.match(line, start, limit)
        return rest.span(1) if rest else (start, len(line))
    return span
