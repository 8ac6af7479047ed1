"""Substitute the variables of a Flux Kustomization's `postBuild`.

With `substitute: {MODEL: large}`, a field such as `modelConfig: ${MODEL:=small}` is deployed as `large`. Flux
substitutes in the YAML text of each built object, so a value can become a number or a list. See
https://fluxcd.io/flux/components/kustomize/kustomizations/#post-build-variable-substitution.

We cannot know every value, as when it comes from a Secret. Such an expression is replaced with a *marker*: a
placeholder word that encodes the variable's name and the error message. A marker can be passed on to another
Kustomization as a variable. Its error is reported only if it ends up in an object that an agent uses.
"""

from __future__ import annotations

import fnmatch
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document, as_list, as_mapping
from kagent_render.common.formats.fields import get_field, walk_keys_and_strings
from kagent_render.common.formats.json import text_digest

MARKER_PREFIX: Final = "kagent-unresolved-"

# A marker has the error message in hexadecimal, the variable's name, and a digest of any operator.
_MARKER: Final = re.compile(rf"{MARKER_PREFIX}((?:[0-9a-f]{{2}})+)x(\w*)-([0-9a-f]*)x")
_OPT_OUT: Final = "kustomize.toolkit.fluxcd.io/substitute"
# Matches `$$`, which is an escaped dollar sign, or an expression such as `${A}` or `${A:=${B}}`.
_EXPRESSION: Final = re.compile(r"\$\$|\$\{((?>\$\{[^}]*+\}|[^}])*+)(\}?)")
# The next patterns match the operator that follows the name in an expression.
_DEFAULT: Final = re.compile(r"(?::=|:-|=)(.*)", re.DOTALL)  # ${A:=small}
_SUBSTRING: Final = re.compile(r":(?P<start>\d{1,9})(?::(?P<length>\d{1,9}))?")  # ${A:0:7}
_REPLACE: Final = re.compile(r"/(?P<all>/?)(?P<old>[^/\\$#%][^/\\$]*)/(?P<new>[^/\\$]*)")  # ${A//./-}
_TRIM: Final = re.compile(r"(?P<operator>##?|%%?)(?P<glob>[^\\$]*)")  # ${A#v} or ${A%%.*}
# Unlike bash, Flux leaves the value as it is for `${A:+x}` and `${A: -2}`.
_WITHOUT_EFFECT: Final = re.compile(r":\+.*|: -\d+", re.DOTALL)
_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_CASE_CHANGES: Final[Mapping[str, Callable[[str], str]]] = {
    "": str,
    "^^": str.upper,
    ",,": str.lower,
    "^": lambda text: text[:1].upper() + text[1:],
    ",": lambda text: text[:1].lower() + text[1:],
}


@dataclass
class Variables:
    """The variables of one Flux Kustomization.

    Attributes:
        values: The value of each variable, or a marker if it comes from a Secret.
        unknown: The ConfigMaps and Secrets in `substituteFrom` that are not in the repository.
        overridable: Maps a variable to a later `substituteFrom` entry in `unknown`, which could override it.
        optional: The optional entries of `substituteFrom` that are not in the repository.
        undefined: The error messages of the variables that `substitute` has found to be undefined.
        always: Whether Flux substitutes even if there are no variables.
    """

    values: dict[str, str] = field(default_factory=dict)
    unknown: list[str] = field(default_factory=list)
    overridable: dict[str, str] = field(default_factory=dict)
    optional: list[str] = field(default_factory=list)
    undefined: set[str] = field(default_factory=set)
    always: bool = False

    @property
    def invalid_names(self) -> list[str]:
        """The variables whose names make Flux reject the whole Kustomization."""
        return [name for name in self.values if not _NAME.fullmatch(name)]

    def define(self, name: str, value: object) -> None:
        """Set a variable, overriding all earlier sources."""
        self.values[name] = str(value).replace("\n", "")
        self.overridable.pop(name, None)

    def applies_to(self, document: Document) -> bool:
        """Return whether Flux substitutes variables in an object. Without any variables, it does not."""
        settings = (
            get_field(document.value, "metadata", block, _OPT_OUT) for block in ("labels", "annotations")
        )
        return bool(self.values or self.unknown or self.always) and "disabled" not in settings

    def substitute(self, text: str) -> str:
        """Replace the `${...}` expressions in a text."""
        return _EXPRESSION.sub(self._evaluate, text)

    def _evaluate(self, match: re.Match[str]) -> str:
        """Return the value of one match of `_EXPRESSION`, or a marker if we cannot know it."""
        if match[0] == "$$":
            return "$"
        body, closing_brace = match.groups()
        parts = re.fullmatch(r"(#?)(\w+)(.*)", body, re.DOTALL)  # `${#A}` is the length of `A`.
        if parts is None or not closing_brace:
            # Without a closing brace, the match took the rest of the document, which must be kept.
            return _mark("this `${...}` expression is not supported") + ("" if closing_brace else body)
        length, name, operator = parts.groups()
        value, default = self.values.get(name), _DEFAULT.fullmatch(operator)
        if value is None and self.unknown:
            problem = (
                f"the variable `{name}` may come from {self.unknown[-1]}, which is not in the repository"
            )
            return _mark(problem, name, length + operator)
        # An operator can turn an unknown value into any other, so it must show in the result. That includes
        # a default, because the unknown value may be empty.
        if value and (problems := list(read_markers(value))):
            return value + (_mark(problems[0], name, length + operator) if length or operator else "")
        if default and not length:
            # A default can have expressions of its own, but Flux does not unescape `$$` in it.
            return value or _EXPRESSION.sub(
                lambda nested: nested[0] if nested[0] == "$$" else self._evaluate(nested), default[1]
            )
        if value is None:
            problem = f"the variable `{name}` is not defined"
            self.undefined.add(problem)
            return _mark(problem, name)
        if length and not operator:
            return str(len(value.encode()))
        # A length cannot be combined with an operator. No operator starts with `?`, so that gives a marker.
        return _apply_operator(name, value, f"?{operator}" if length else operator)


def _apply_operator(name: str, value: str, operator: str) -> str:
    if operator in _CASE_CHANGES:
        return _CASE_CHANGES[operator](value)
    if (match := _SUBSTRING.fullmatch(operator)) and value.isascii():
        return value[int(match["start"]) :][: int(match["length"] or len(value))]
    if match := _REPLACE.fullmatch(operator):
        return value.replace(match["old"], match["new"], -1 if match["all"] else 1)
    if _WITHOUT_EFFECT.fullmatch(operator):
        return value
    if match := _TRIM.fullmatch(operator):
        return _trim(value, match["operator"], match["glob"])
    return _mark(f"the operator after the variable `{name}` is not supported", name, operator)


def _trim(value: str, operator: str, glob: str) -> str:
    """Remove the shortest prefix (`#`) or suffix (`%`) that matches. `##` and `%%` remove the longest."""
    cuts = range(len(value) + 1)
    if operator.startswith("#"):
        remainders = [value[cut:] for cut in cuts if fnmatch.fnmatchcase(value[:cut], glob)]
    else:
        remainders = [value[:cut] for cut in cuts if fnmatch.fnmatchcase(value[cut:], glob)]
    choose = min if operator in ("##", "%%") else max
    return choose(remainders, key=len, default=value)


def load_variables(post_build: Mapping[str, Any], find: Callable[[str, str], Document | None]) -> Variables:
    """Collect the variables of `postBuild`. `find(kind, name)` returns a ConfigMap or Secret."""
    variables = Variables(always=post_build.get("substituteStrategy") == "Always")
    for reference in as_list(post_build.get("substituteFrom")):
        kind, name = str(get_field(reference, "kind")), str(get_field(reference, "name"))
        label = f"{sanitize_text(kind)} `{sanitize_text(name)}`"
        source = find(kind, name)
        if source is None:
            (variables.optional if get_field(reference, "optional") else variables.unknown).append(label)
            variables.overridable = dict.fromkeys(variables.values, label)
            continue
        for key, value in read_entries(source).items():
            if kind == "Secret" or str(value).startswith("ENC["):  # SOPS can also encrypt a ConfigMap.
                variables.define(key, _mark(f"the variable `{key}` has a secret value in {label}", key))
            else:
                variables.define(key, value)
    for key, value in as_mapping(post_build.get("substitute")).items():
        variables.define(
            key, value if isinstance(value, str) else _mark(f"the variable `{key}` is not a string", key)
        )
    return variables


def read_entries(source: Document) -> dict[str, Any]:
    """Return the entries of a ConfigMap or Secret, including those under `stringData`."""
    return {**as_mapping(source.value.get("data")), **as_mapping(source.value.get("stringData"))}


def list_variables(text: str) -> set[str]:
    """Return the names of the variables in a text, such as `A` for `${A:=x}`, but not for `$${A}`."""
    return set(re.findall(r"\$\$|\$\{#?(\w+)", text)) - {""}


def mark_emptied(before: Any, after: Any) -> Any:
    """Return `after`, with a marker in each string field that substitution turned into null.

    If `MODEL` is empty, `model: ${MODEL}` becomes `model:`, which YAML reads as null.
    """
    if isinstance(after, dict):
        return {key: mark_emptied(get_field(before, key), value) for key, value in after.items()}
    if isinstance(after, list):
        return [mark_emptied(get_field(before, index), value) for index, value in enumerate(after)]
    is_emptied = after is None and isinstance(before, str)
    return (
        _mark("an empty variable makes this field null, which the API server rejects")
        if is_emptied
        else after
    )


def _mark(problem: str, name: str = "", operator: str = "") -> str:
    """Return a marker for an unresolved variable. Its message is hex-encoded, to be safe anywhere in YAML."""
    # Another variable or another default can be another host, so the two must not look the same.
    default = text_digest(operator)[-16:] if operator else ""
    return f"{MARKER_PREFIX}{problem.encode().hex()}x{name}-{default}x"


def take_unresolved(value: Any, found: list[tuple[FieldPath, str]], path: FieldPath = ()) -> Any:
    """Replace each marker in `value` with `${NAME...}`, and add its field and message to `found`.

    If the expression has a default or another operator, a digest of that follows the dots.
    """
    if isinstance(value, str):
        found.extend((path, problem) for problem in dict.fromkeys(read_markers(value)))
        return _MARKER.sub(r"${\2...\3}", value)
    if isinstance(value, list):
        return [take_unresolved(item, found, (*path, index)) for index, item in enumerate(value)]
    if isinstance(value, dict):
        items = [(take_unresolved(key, found, path), item) for key, item in value.items()]
        return {key: take_unresolved(item, found, (*path, key)) for key, item in items}
    return value


def read_markers(value: object) -> Iterator[str]:
    """Yield the error message of each marker in a text, or in the keys and strings of parsed YAML."""
    for text in walk_keys_and_strings(value):
        yield from (bytes.fromhex(message).decode(errors="replace") for message, *_ in _MARKER.findall(text))
