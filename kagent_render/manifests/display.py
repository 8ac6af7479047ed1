"""Decide which values of a manifest may be printed. `diff`, `show` and `graph` use `hide_values`.

A password can be any text under any name, so this lists what may be shown, and hides the rest. Prose is the
exception: a reviewer must read it, so it loses only the lines that have a recognizable credential.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Any, Final

from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.manifests.credentials import looks_like_credential, redact_credentials

HIDDEN: Final = "(not shown)"
HIDDEN_LINE: Final = "(this line looks like a credential and is not shown)"

PROSE: Final = ("prompt", "description", "systemMessage", "systemPrompt", "promptTemplate", "examples")
"""The fields with text that a model reads, and that a reviewer must therefore read too."""
COMMANDS: Final = ("args", "command", "cmd", "extraArgs")

_FREE_FORM: Final = re.compile(
    r"(?i).*(env|headers(From)?|attributes|credentials|secrets|auth)|(string|binary)?data|values\w*|config|parameters|patch"
)
"""Matches the fields in which the owner invents the keys, so that no schema says what a value is."""
_POINTER_NAME: Final = re.compile(
    r"(?i)(name|namespace|ref|file|path|dir|mode|type|provider|host|endpoint|(?<!pass)port|policy|image|timeout)s?$"
)
"""Matches the names that say where or what a credential is, as `TOKEN_FILE` does, and so do not hold one."""
_PUBLIC_NAME: Final = re.compile(
    r"(?i)(override|kind|class|version|revision|branch|tag|repo(sitory)?|registry|chart|default|region|level"
    r"|format|protocol|domain|address|component|source|tool(set)?|verb|action|group|role|size|cpu|memory|interval"
    r"|selector|operator|effect|deployment|module|property|env(ironment)?|location|zone|cluster|service|runtime"
    r"|backend|strategy|scheme|method|bucket|database|site|org|owner|url|prefix|suffix|label|instance|effort"
    r"|modelconfig|(model|channel|user|project)(_?id)?|(?<![a-z])(tz|op|from|with)|^-[fmny])(e?s)?$"
)
"""Matches the settings that select or name something, unless they are also sensitive, like `WEBHOOK_URL`."""
_FILE_OR_PACKAGE: Final = re.compile(r".+\.(ya?ml|json|toml|py|js|sh|md|txt|tpl|tftpl)\)?|@[a-z\d-]+/[a-z].*")
_SECRET_REFERENCE: Final = re.compile(
    r"(?i)key|secretKey|(values|topology)Key|.*(apiKey|existing|Pull|Cert)Secret(Key|s)?"
)
_SENSITIVE_NAME: Final = re.compile(
    r"(?i)key|token(?!s|_?(limit|thresh))|(?<!max)(?<!max[-_])(?<!put)(?<!ion)tokens|pass|pw|secret|cred|auth|cookie|salt"
    r"|dsn|webhook|bearer|(?<![a-z])(pat|pin)$|^-p$"
)
"""Matches the names of credentials, but not counts such as `maxTokens`, `outputTokens` or `tokenLimit`."""
_LABELED_SECRET: Final = re.compile(
    r"(?i)(bearer|password|secret|token|api.?key)\W{1,4}(?=[a-z]*\d)[a-z\d]{16}"
)
_CONSTANT: Final = re.compile(
    r"(?i)true|false|null|yes|no|on|off|none|all|auto|enabled|disabled|allow|deny|trace|debug|info|warn|error|\*|…|"
    r"|IfNotPresent|(?-i:\$[{(]?[A-Z_.]+[)}]?)|[a-z]+=(true|false)|(var|local)\.\w+|\{\{ ?\.[\w.]+ ?\}\}"
)
"""Matches switches, log levels and references to variables, which are safe under any name."""
_QUANTITY: Final = re.compile(r"[-:]?\d{1,6}(\.\d{1,3}){0,3}([a-zA-Z]{1,2}|/\d\d?|%)?")
"""Matches a small number with its unit, a version, a port or a network."""
_WORD: Final = re.compile(
    r"[a-z]{0,20}([A-Z]{1,8}[a-z]{2,15})*[A-Z]{0,12}s?|\d{1,12}|[a-zA-Z0-9]{1,4}|v\d(alpha|beta)\d|oauth2"
)
"""Matches a part of a name that a person wrote, such as `readOnly` or `v1beta1`, unlike a random one."""
_URL: Final = re.compile(
    r"(\w+://)(\S*(?:(?<!/)|(?=@[^/]*[.:]))@(?!sha256:))?"
    r"([\w.${}()*-]+(?::\d+)?|(?<=file://))(/[^\s?#;]*)?([?#;]\S*)?"
)
"""Matches a URL. A password may contain a slash, but `/@scope` is part of the path."""


def hide_values(value: Any, path: Sequence[str]) -> Any:
    """Return JSON data with `HIDDEN` in place of each value that may be a credential.

    `path` has the keys that lead to `value`, in which a named item of a list is given by its name.
    """
    name = path[-1] if path else ""
    if isinstance(value, dict):
        # A variable, a header and a JSON patch give the name of their value beside it.
        label = value.get("name") or value.get("path") or value.get("key")
        shown = {}
        for key, part in value.items():
            inner = (*path, str(label), key) if key == "value" and label else (*path, key)
            shown[redact_credentials(key, HIDDEN)] = hide_values(part, inner)
        return shown
    if isinstance(value, list | tuple):
        if name in COMMANDS:
            return list(_hide_arguments(list(map(str, value))))
        return [hide_values(item, path) for item in value]
    if value is None or isinstance(value, bool):
        return value
    if "stringData" in path or "set_sensitive" in " ".join(path):
        return HIDDEN
    if name in PROSE:
        return "\n".join(_hide_lines(str(value).split("\n")))
    if name in COMMANDS:
        return " ".join(_hide_arguments(str(value).split()))
    is_free_form = name == "value" or any(map(_FREE_FORM.fullmatch, path))
    if name in ("value", "default") and path[1:] and path[-2] != "providers":
        name = path[-2]
    elif _SECRET_REFERENCE.fullmatch(name) and (
        name.lower() not in ("key", "secretkey")
        or not is_free_form
        or re.search(r"(Ref|From|existingSecret|spec/data(/\d+)?)$", "/".join(path[:-1]))
    ):
        name = "secretName"  # It only says which Secret, or which of its keys.
    text = _hide_text(name, str(value), is_free_form=is_free_form)
    return value if text == str(value) else text


def format_command(words: Sequence[str]) -> str:
    """Format a command line for display, without the arguments that may be credentials."""
    return " ".join(word if HIDDEN in word else shlex.quote(word) for word in hide_values(words, ("args",)))


def format_address(address: str) -> str:
    """Format a URL, or a repository or path without a scheme, without the parts that may be credentials."""
    if "://" in address:
        return sanitize_text(hide_values(address, ("url",)))
    host, *segments = address.rpartition("@")[2].split("/")
    return sanitize_text("/".join([host, *(part if _is_name(part) else "…" for part in segments)]))


def format_sentence(text: str) -> str:
    """Hide the credentials in a text of ours that quotes the names and URLs of manifests."""
    text = re.sub(r"\w+://\S*[^\s,;)]", lambda url: format_address(url[0]), text)
    return redact_credentials(text, HIDDEN)


def _hide_text(name: str, text: str, *, is_free_form: bool) -> str:
    is_pointer = bool(_POINTER_NAME.search(name))
    is_sensitive = not is_pointer and bool(_SENSITIVE_NAME.search(name.rpartition("/")[2]))
    if url := _URL.fullmatch(text):
        scheme, user, host, path, query = url.groups("")
        # The path of a webhook or of a personal MCP address is a key.
        segments = [part if _is_name(part) and not is_sensitive else "…" for part in path.split("/")[1:]]
        if not re.fullmatch(r"([?&][\w-]+=(true|false|v\d[\d.]+))*", query):
            query = "?…"
        return redact_credentials("/".join([f"{scheme}{user and '…@'}{host}", *segments]) + query, HIDDEN)
    if _CONSTANT.fullmatch(text):
        return text
    is_login = (
        ":" in text and re.search("(?i)user|database", name.rpartition(".")[2]) and not is_pointer
    )  # `bob:PASSWORD`
    if is_sensitive or is_login or looks_like_credential("", text):
        return HIDDEN
    if re.search(r"(?i)(image|digest|commit|tag|revision|oci|refs?|version(id)?)$", name):
        is_shown = bool(re.fullmatch(r"[\w./:${}*^~<>= +-]+(@sha256:\w+)?", text))
    elif (is_pointer or _PUBLIC_NAME.search(name) or _FILE_OR_PACKAGE.fullmatch(text)) and _is_name(text):
        is_shown = True
    else:
        is_plain = all(map(_WORD.fullmatch, re.split(r"[-_.:/, *]|^@|@(?=\d|latest)|==(?=\d)|\$\{|\}", text)))
        is_shown = bool(_QUANTITY.fullmatch(text)) or (is_plain and not is_free_form)
    return text if is_shown else HIDDEN


def _is_name(text: str) -> bool:
    """Return whether a text is one name, address or path, or a list of those, with no random part."""
    is_token = re.fullmatch(r"(?!.*[\da-f]{8}(-[\da-f]{4}){3})@?[\w.:/,*${}()~…-]*(@[\d.]+|@latest)?", text)
    return bool(is_token) and all(
        len(part) < 12 or _WORD.fullmatch(part) for part in re.split(r"[\W_]", text)
    )


def _hide_arguments(words: Sequence[str]) -> Iterator[str]:
    """Show the options, and judge each other word as the value of the option before it."""
    option = ""
    for word in words:
        name, equals, value = word.partition("=")
        if (
            equals
            and re.fullmatch(r"--?[\w.-]+|[\w.-]+" if option in ("", "--set", "-e") else r"--[\w.-]+", name)
            and _is_name(name)
            and not re.match(r"-\w\w", name)
        ):
            yield f"{name}={_hide_text(name, value, is_free_form=True)}"
            option = ""
        elif re.fullmatch(r"--[a-z][\w.-]*|-\w", word):  # `-pPASSWORD` is no option.
            yield word
            option = word
        else:
            # A phrase may be a header or a script, and `user:password` is no package.
            is_opaque = bool(
                option or re.search(r"^-|[\s:]", word) or {"echo", "printf", "htpasswd"} & set(words)
            )
            yield _hide_text(option, word, is_free_form=is_opaque)
            option = option if _SENSITIVE_NAME.search(option) or option in ("-H", "--header") else ""


def _hide_lines(lines: Sequence[str]) -> Iterator[str]:
    """Hide the lines of prose that have a recognizable token, including every line of a private key."""
    in_private_key = False
    for line in lines:
        in_private_key = in_private_key or ("-----BEGIN" in line and "PRIVATE KEY" in line)
        yield (
            HIDDEN_LINE
            if in_private_key or looks_like_credential("", line) or _LABELED_SECRET.search(line)
            else line
        )
        in_private_key = in_private_key and "-----END" not in line
