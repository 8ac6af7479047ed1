"""Detect meaningful changes in files that a review cannot build, such as Terraform and shell scripts.

If a script installs kagent, we cannot tell what it deploys, so a change to it has to fail the risk check. But
a new comment or a longer timeout should not. This module therefore splits such text into *units*, and
computes a digest of each. A unit is a YAML document, a Terraform block or a shell command, together with the
variables and files that it uses. Its digest ignores comments, formatting, key order and file names. For Helm
values it also ignores *tuning*: settings such as replicas or resource limits, which give an agent no access.

The risk check fails if the head has a digest that the base lacks (see `Gap.grants`). So ignoring too much
here lets a risky change pass unnoticed, while ignoring too little only causes a false alarm.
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
"""Matches the name of a Helm value that holds one credential and configures nothing, such as `apiKey`."""

# A quoted string on one line. A double-quoted one may have escapes, and interpolations that contain quotes
# themselves, as in `"${lookup(names, "a")}"`.
_QUOTED: Final = r""""(?:\\.|\$\{[^{}\n]*\}|[^"\\\n])*+"|'[^'\n]*'"""
# A here-document, from `<<EOF` or `<<-'EOF'` to the next line that starts with `EOF`.
_HEREDOC: Final = r"""<<-? ?["']?(?P<end>\w+)["']?[^\n]*\n(?s:.*?)^[ \t]*(?P=end)\b"""
_COMMENT: Final = re.compile(
    # A string is captured and put back, so that a `#` inside it does not start a comment.
    rf"({_QUOTED})"
    # A comment of a Go template: `{{/* ... */}}`.
    r"|\{\{-? ?/\*(?s:.*?)\*/ ?-?\}\}"
    # A `#` comment, unless it contains `{{` or `{%`. A template engine runs those actions even in a comment,
    # and they can print a line break followed by real content.
    r"|(?<!\S)#(?!.*\{[{%]).*"
)
_CODE_TOKEN: Final = re.compile(
    # Comments are matched but not captured. `#Name:` is not a comment: it starts a definition in CUE.
    r"(?m)(?:#(?![A-Z]\w*:)|//).*|/\*(?s:.*?)\*/"
    # A token is a here-document, a string, a word, any other visible character, or a line break.
    rf"|({_HEREDOC}|{_QUOTED}|[\w.-]+|\S|\n)"
)
# One shell command. It ends at the first line break that none of these alternatives consumes.
COMMAND: Final = re.compile(
    rf"(?m)(?:{_HEREDOC}"
    r"|\\\n|\|\n"  # a line that ends in a backslash or a pipe
    r"|=\([^()]*\)"  # an array, such as `flags=(...)`
    rf"|{_QUOTED}"
    r"|(?<=[ =])'[^']*'"  # a single-quoted argument that spans lines
    r"|.)+"
)
_SHELL_WORD: Final = re.compile(rf"(?m)({_HEREDOC}|\S+)")
# A line continuation, or a flag such as `--timeout 5m` that does not affect what a Helm release contains.
_WAIT_FLAG: Final = re.compile(r"\\\n|--(wait|atomic|debug|create-namespace|timeout[ =]\S+)(?!\S)")
# The metadata that SOPS adds to a file, and the fields of Flux and Argo CD that say when and how to sync.
_INERT_KEYS: Final = ("sops", "syncPolicy", "ignoreDifferences", "dependsOn", "interval")
# The attributes of a Terraform resource that are left out of its digest.
_INERT_ATTRIBUTES: Final = ("depends_on", "description", "tags", "timeout", "wait")
_MAX_DEPTH: Final = 50
"""Brackets that are nested deeper are treated as ordinary words, to stay within Python's recursion limit."""

_TUNING: Final = re.compile(
    r"(?i)(global\.|(.*\.)?image\.)?tag|providers\.\w+\.(model|config\.options)"
    r"|(.*\.)?(resources\.(requests|limits)|replicas|replicaCount|\w*pullPolicy|nodeSelector|tolerations|affinity)"
    r"|.*(timeout(_?seconds)?|keep_?alive|license_?key|log[_.]?level)"
)
"""Matches the paths of Helm values that are tuning, such as `image.tag` or `controller.resources.limits`.

We have not seen the chart, so this relies on naming conventions. No risk rule looks at these settings.
"""
_BUNDLED: Final = (
    "agents.argo-rollouts-agent",
    "agents.cilium-debug-agent",
    "agents.cilium-manager-agent",
    "agents.cilium-policy-agent",
    "agents.helm-agent",
    "agents.istio-agent",
    "agents.k8s-agent",
    "agents.kgateway-agent",
    "agents.observability-agent",
    "agents.promql-agent",
    "tools.grafana-mcp",
    "tools.querydoc",
)
_SWITCHES: Final = [f"{path}.enabled" for name in _BUNDLED for path in (name.partition(".")[2], name)]
"""The Helm values that turn the agents and servers in kagent's chart on or off.

Depending on the chart's version, such a switch is at `k8s-agent.enabled` or at `agents.k8s-agent.enabled`.
"""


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
    """Return a form of JSON-like data in which only meaningful differences are left.

    Keys are sorted, the content of files (bytes) is parsed or stripped of comments, and sync options are
    dropped. All encrypted credentials become the same word, so that rotating one is not a change.
    """
    if isinstance(value, bytes):
        with suppress(YAMLInvalidError):
            documents = [document.value for document in read_yaml(value, strict=False) if document.value]
            # Other text can happen to be valid YAML. A script parses as one long string, and parsing a
            # template would drop any actions in its comments. Both are compared as text instead.
            if all(isinstance(document, dict | list) for document in documents) and b"{{" not in value:
                return normalize(documents)
        return strip_comments(value.decode(errors="backslashreplace"))
    if isinstance(value, dict):
        result: dict[str, object] = {}
        for key, item in sorted(value.items()):
            if key in _INERT_KEYS:
                continue
            if CREDENTIAL_KEY.search(key) and str(item).startswith("ENC["):  # SOPS writes `ENC[...]`.
                result[key] = "encrypted"
            else:
                result[key] = normalize(item)
        return result
    if isinstance(value, list | tuple):
        return [normalize(item) for item in value]
    # A string with several lines usually holds a whole file, such as inline Helm values or a patch.
    if isinstance(value, str) and "\n" in value:
        return strip_comments(value)
    return value


def split_values(layers: Sequence[object], release: object = None) -> list[object]:
    """Return the units of a Helm release that could not be built.

    Only a new unit fails the risk check. But deleting a Helm value restores a default that we do not know, so
    all values together form one unit, and deleting any of them changes it. The exception is the agents and
    servers that kagent's chart bundles. Each one that may be on is a unit of its own, so that turning it off
    passes.

    Args:
        layers: The release's Helm values. Later layers override earlier ones.
        release: Anything else that decides what the release deploys, such as its chart.
    """
    significant_layers = filter(None, (without_tuning(layer, _SWITCHES) for layer in layers))
    (values_digest,) = digest_units([[release, *significant_layers]])

    units: list[object] = [values_digest]
    for switch, state in _read_switches(layers).items():
        if state is False:
            continue
        # A switch that is `true` also gets the unit of an unset switch, so deleting `true` adds no unit and
        # passes. Setting it to `true` does add one and fails, because the chart's default may be off.
        units += [[values_digest, switch, None], [values_digest, switch, state]]
    return units


def _read_switches(layers: Sequence[object]) -> dict[str, object]:
    """Return the last value, or None, that `layers` give to the switch of each bundled agent and server."""
    switches: dict[str, object] = dict.fromkeys(_SWITCHES)
    for switch in _SWITCHES:
        for layer in layers:
            state = get_field(layer, *switch.split("."))
            if state is not None:
                switches[switch] = state
    return switches


def read_set_flag(flag: str) -> object:
    """Convert a Helm flag such as `--set=a.b=c` to the values that it sets, here `{"a": {"b": "c"}}`.

    Any other flag is returned unchanged. So is a `--set` with lists, escapes or several assignments.
    """
    match = re.fullmatch(r"--set(?P<string>-string)?=(?P<path>[\w.-]+)=(?P<value>[^,{\\]+)", flag)
    if not match:
        return flag
    values: object = match["value"]
    # `--set` turns these words into booleans, or into a null that deletes a default. `--set-string` does not.
    if not match["string"]:
        values = {"true": True, "false": False, "null": None}.get(match["value"].lower(), values)
    for key in reversed(match["path"].split(".")):
        values = {key: values}
    return values


def without_tuning(values: object, switches: Sequence[str] = (), path: str = "") -> object:
    """Return Helm values without the tuning, which is the settings that give an agent no access.

    Args:
        values: The Helm values, or a part of them.
        switches: The dotted paths of further values to leave out, if they are booleans.
        path: The dotted path of `values`, with a trailing dot. It is empty at the top.
    """
    if isinstance(values, list) and path.lower().endswith("env."):
        return [item for item in values if not _is_tuning_variable(item)]
    if not isinstance(values, dict):
        return values
    kept = {}
    for key, value in values.items():
        # A chart pastes values into YAML, so even an image tag could add any field if it has a quote, a line
        # break or a template in it. A value counts as tuning only if it has none of those.
        is_plain = all(re.fullmatch(r"[\w.:/@+$=\[\]-]*", text) for text in walk_strings(value))
        if (_TUNING.fullmatch(f"{path}{key}") and is_plain) or (key, value) == ("resources", {}):
            continue
        if f"{path}{key}" in switches and isinstance(value, bool):
            continue
        rest = without_tuning(value, switches, f"{path}{key}.")
        # Drop a mapping that held nothing but tuning. Keep one that was empty to begin with, because that can
        # have a meaning: `podSelector: {}` selects every Pod.
        if rest or not value:
            kept[key] = rest
    return kept


def keep_items(values: object, names: Sequence[str]) -> object:
    """Return Helm values in which each list of routes keeps only the routes that mention one of `names`.

    For example, a tunnel's chart may list routes to many Services, of which only the route to kagent matters.
    A list in which no item mentions any of the names is kept whole.
    """
    if isinstance(values, dict):
        return {key: keep_items(value, names) for key, value in values.items()}
    if not isinstance(values, list):
        return values
    # Command-line arguments and `name`/`value` variables are not routes. Any of them may turn off a login,
    # whether or not it mentions a Service.
    if not all(isinstance(item, dict) and "value" not in item for item in values):
        return values
    relevant = [item for item in values if _mentions_any(item, names)]
    return [keep_items(item, names) for item in relevant or values]


def _mentions_any(value: object, names: Sequence[str]) -> bool:
    return any(name in text for text in walk_strings(value) for name in names)


def _is_tuning_variable(item: object) -> bool:
    """Return whether an entry of an `env` list sets a variable such as `LOG_LEVEL` to a literal value."""
    return bool(_TUNING.fullmatch(f"env.{get_field(item, 'name')}") and get_field(item, "value"))


def strip_comments(text: str) -> str:
    """Remove the comments and blank lines of YAML, a template of it, or a shell script."""
    if "#" in text or "{{" in text:  # The search is slow, and large generated files have no comments.
        text = _COMMENT.sub(r"\1", "\n".join(text.splitlines()))
    return textwrap.dedent("\n".join(line.rstrip() for line in text.splitlines() if line.strip()))


def split_commands(path: str, text: str) -> Iterator[Unit]:
    """Yield the commands of a script, each with its continuation lines and here-documents."""
    for command in COMMAND.finditer(strip_comments(text)):
        words = []
        for word, heredoc_end in _SHELL_WORD.findall(_WAIT_FLAG.sub(" ", command[0])):
            # Quoting an argument is only formatting, but quotes in a here-document are part of its content.
            words.append(word if heredoc_end else word.replace('"', ""))
        yield Unit(path, words)


def split_code(text: str) -> list[str]:
    """Return the tokens and line breaks of Terraform, Jsonnet or a similar language, without comments."""
    return [token for token, _ in _CODE_TOKEN.findall(text) if token]


def split_statements(tokens: Iterator[str], depth: int = 0) -> list[list[str]]:
    """Group Terraform's tokens into statements, up to the bracket that closes the current block.

    Each statement is a flat list of words that includes its nested blocks. The attributes of a block are
    sorted, so that reordering them is not a change. `depth` is the number of brackets that are open.
    """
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
            is_resource = depth == 0 and statements[-1][0] == "resource"
            for statement in inner:
                if not (is_resource and statement[0] in _INERT_ATTRIBUTES):
                    statements[-1] += [*statement, ","]
            statements[-1].append("}")
        else:
            statements[-1].append(word)
    return [statement for statement in statements if statement]
