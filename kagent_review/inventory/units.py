"""Split text that the renderer does not run into units, and digest each by its meaning.

A unit is a YAML document, a Terraform block or a shell command, with the variables and files that it uses.
Its digest ignores comments, formatting, key order and file names. See `Gap.grants` for how digests are used.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from kagent_render.common.formats.json import text_digest
from kagent_render.common.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.manifests.objects import get_field, walk_strings

CREDENTIAL_KEY: Final = re.compile(r"(?i)((api|access|license)_?key|password|token|(client|cookie)_?secret)$")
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

_TUNING: Final = re.compile(
    r"(?i)(global\.|(.*\.)?image\.)?tag|providers\.\w+\.(model|config\.options)"
    r"|(.*\.)?(resources\.(requests|limits)|replicas|replicaCount|\w*pullPolicy|nodeSelector|tolerations|affinity)"
    r"|.*(timeout(_?seconds)?|keep_?alive|license_?key|log[_.]?level)"
)
"""Matches the paths of the Helm values that, by convention, set something for which no rule has a grant."""
_BUNDLED: Final = {
    "agents": (
        "argo-rollouts-agent",
        "cilium-debug-agent",
        "cilium-manager-agent",
        "cilium-policy-agent",
        "helm-agent",
        "istio-agent",
        "k8s-agent",
        "kgateway-agent",
        "observability-agent",
        "promql-agent",
    ),
    "tools": ("grafana-mcp", "querydoc"),
}
_SWITCHES: Final = [
    f"{prefix}{name}.enabled"
    for group, names in _BUNDLED.items()
    for name in names
    for prefix in ("", f"{group}.")
]
"""The values that turn off the agents and servers of kagent's chart. Their place depends on its version."""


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


def split_values(layers: Sequence[object], release: object = None) -> list[object]:
    """Return the units of a release that was not built. Of its `layers` of Helm values, the last wins.

    Deleting a value restores a default that we do not know, so the values are one unit. But each bundled
    agent that may be on is a unit of its own, so that turning one off passes.
    """
    rest = digest_units([[release, *filter(None, (without_tuning(layer, _SWITCHES) for layer in layers))]])
    units: list[object] = [*rest]
    for switch, state in _read_switches(layers).items():
        # `true` covers the default, but the default may be off and does not cover `true`.
        if state is not False:
            units += [[*rest, switch, None], [*rest, switch, state]]
    return units


def _read_switches(layers: Sequence[object]) -> dict[str, object]:
    """Return the last value, or None, that `layers` give to the switch of each bundled agent and server."""
    switches = {}
    for switch in _SWITCHES:
        states = [get_field(layer, *switch.split(".")) for layer in layers]
        switches[switch] = next((state for state in reversed(states) if state is not None), None)
    return switches


def read_set_flag(flag: str) -> object:
    """Return the values that a simple `--set=a.b=c` sets. Any other flag of Helm is returned as it is."""
    match = re.fullmatch(r"--set(-string)?=([\w.-]+)=([^,{\\]+)", flag)
    if not match:
        return flag
    values: object = match[3]
    # Only `--set` turns these words into booleans, or into a null that deletes a default.
    if not match[1]:
        values = {"true": True, "false": False, "null": None}.get(match[3].lower(), values)
    for key in reversed(match[2].split(".")):
        values = {key: values}
    return values


def without_tuning(values: object, switches: Sequence[str] = (), path: str = "") -> object:
    """Return Helm values without those that match `_TUNING`, and without the booleans at `switches`."""
    if isinstance(values, list) and path.lower().endswith("env."):
        return [item for item in values if not _is_tuning_variable(item)]
    if not isinstance(values, dict):
        return values
    kept = {}
    for key, value in values.items():
        # A chart pastes values into YAML, so a quote, a line break or a template could add any field.
        is_plain = all(re.fullmatch(r"[\w.:/@+$=\[\]-]*", text) for text in walk_strings(value))
        if (_TUNING.fullmatch(f"{path}{key}") and is_plain) or (key, value) == ("resources", {}):
            continue
        if f"{path}{key}" in switches and isinstance(value, bool):
            continue
        rest = without_tuning(value, switches, f"{path}{key}.")
        # A mapping that held only tuning goes with it. One that was empty, like `podSelector`, has a meaning.
        if rest or not value:
            kept[key] = rest
    return kept


def keep_items(values: object, names: Sequence[str]) -> object:
    """Return Helm values in which each list of routes has only those that mention one of `names`."""
    if isinstance(values, dict):
        return {key: keep_items(value, names) for key, value in values.items()}
    # A list of strings is a command line, whose other arguments may turn off a login.
    if isinstance(values, list) and all(isinstance(item, dict) and "value" not in item for item in values):
        own = [item for item in values if any(name in text for text in walk_strings(item) for name in names)]
        return [keep_items(item, names) for item in own or values]
    return values


def _is_tuning_variable(item: object) -> bool:
    return bool(_TUNING.fullmatch(f"env.{get_field(item, 'name')}") and get_field(item, "value"))


def strip_comments(text: str) -> str:
    """Remove the comments and blank lines of YAML, a template of it, or a shell script."""
    if "#" in text or "{{" in text:  # The search is slow, and large generated files have no comments.
        text = _COMMENT.sub(r"\1", "\n".join(text.splitlines()))
    return textwrap.dedent("\n".join(line.rstrip() for line in text.splitlines() if line.strip()))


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
