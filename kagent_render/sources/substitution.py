"""Substitute the variables of a Flux Kustomization's `postBuild`.

Flux substitutes in the YAML text of each built object, so a value can become a number or a list. See
https://fluxcd.io/flux/components/kustomize/kustomizations/#post-build-variable-substitution.

An expression whose value is unknown is replaced with a *marker*: a placeholder word that encodes the error
message. A marker can pass through another Kustomization's variables, and is reported only if it ends up in an
object that an agent uses.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from kagent_render.common.diagnostics.model import FieldPath
from kagent_render.common.diagnostics.redaction import sanitize_text
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import as_list, as_mapping, get_field

MARKER_PREFIX: Final = "kagent-unresolved-"

_MARKER: Final = re.compile(rf"{MARKER_PREFIX}((?:[0-9a-f]{{2}})+)x")
_OPT_OUT: Final = "kustomize.toolkit.fluxcd.io/substitute"
# An escaped dollar sign, or an expression that may have further expressions in its argument.
_EXPRESSION: Final = re.compile(r"\$\$|\$\{((?:\$\{[^}]*+\}|[^}])*+)(\}?)")
_DEFAULT: Final = re.compile(r"(?::=|:-|=)(.*)", re.DOTALL)
_SUBSTRING: Final = re.compile(r":(\d{1,9})(?::(\d{1,9}))?")
_REPLACE: Final = re.compile(r"(//?)([^/\\$#%][^/\\$]*)/([^/\\$]*)")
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
        values: The value of each variable, which is a marker if it comes from a Secret.
        unknown: The ConfigMaps and Secrets in `substituteFrom` that are not in the repository.
        overridable: Maps a variable to an entry of `unknown` that is listed later and so could override it.
        assumed: The entries of `overridable` that `substitute` has used.
    """

    values: dict[str, str] = field(default_factory=dict)
    unknown: list[str] = field(default_factory=list)
    overridable: dict[str, str] = field(default_factory=dict)
    assumed: dict[str, str] = field(default_factory=dict)

    def define(self, name: str, value: object) -> None:
        """Set a variable, overriding all earlier sources."""
        self.values[name] = str(value).replace("\n", "")
        self.overridable.pop(name, None)

    def applies_to(self, document: Document) -> bool:
        """Return whether Flux substitutes in an object. It does not if there are no variables at all."""
        settings = (get_field(document.value, "metadata", it, _OPT_OUT) for it in ("labels", "annotations"))
        return bool(self.values or self.unknown) and "disabled" not in settings

    def substitute(self, text: str) -> str:
        """Replace the `${...}` expressions in a text."""
        return _EXPRESSION.sub(self._evaluate, text)

    def _evaluate(self, match: re.Match[str]) -> str:
        if match[0] == "$$":
            return "$"
        parts = re.fullmatch(r"(\w+)(.*)", match[1], re.DOTALL)
        if parts is None or not match[2]:
            return _mark("this `${...}` expression is not supported") + ("" if match[2] else match[1])
        name, operator = parts.groups()
        value, default = self.values.get(name), _DEFAULT.fullmatch(operator)
        if value is None and self.unknown:
            return _mark(
                f"the variable `{name}` may come from {self.unknown[-1]}, which is not in the repository"
            )
        if name in self.overridable:
            self.assumed[name] = self.overridable[name]
        if default:
            return value or self.substitute(default[1])
        if value is None:
            return _mark(f"the variable `{name}` is not defined")
        return value if MARKER_PREFIX in value else _apply_operator(name, value, operator)


def _apply_operator(name: str, value: str, operator: str) -> str:
    if operator in _CASE_CHANGES:
        return _CASE_CHANGES[operator](value)
    if (match := _SUBSTRING.fullmatch(operator)) and value.isascii():
        return value[int(match[1]) :][: int(match[2] or len(value))]
    if match := _REPLACE.fullmatch(operator):
        return value.replace(match[2], match[3], 1 if match[1] == "/" else -1)
    return _mark(f"the operator after the variable `{name}` is not supported")


def load_variables(post_build: Mapping[str, Any], find: Callable[[str, str], Document | None]) -> Variables:
    """Collect the variables of `postBuild`. `find` returns a ConfigMap or Secret, given its kind and name."""
    variables = Variables()
    for reference in as_list(post_build.get("substituteFrom")):
        kind, name = str(get_field(reference, "kind")), str(get_field(reference, "name"))
        label = f"{sanitize_text(kind)} `{sanitize_text(name)}`"
        if (source := find(kind, name)) is None:
            variables.unknown.append(label)
            variables.overridable = dict.fromkeys(variables.values, label)
            continue
        data = {**as_mapping(source.value.get("data")), **as_mapping(source.value.get("stringData"))}
        for key, value in data.items():
            if kind == "Secret" or str(value).startswith("ENC["):
                variables.define(key, _mark(f"the variable `{key}` has a secret value in {label}"))
            else:
                variables.define(key, value)
    for key, value in as_mapping(post_build.get("substitute")).items():
        variables.define(
            key, value if isinstance(value, str) else _mark(f"the variable `{key}` is not a string")
        )
    return variables


def _mark(problem: str) -> str:
    """Encode a message as a word that is valid anywhere in a YAML scalar."""
    return f"{MARKER_PREFIX}{problem.encode().hex()}x"


def take_unresolved(value: Any, found: list[tuple[FieldPath, str]], path: FieldPath = ()) -> Any:
    """Return `value` with `${...}` in place of each marker. Add each marker's field and error to `found`."""
    if isinstance(value, str):
        found.extend((path, problem) for problem in _read_markers(value))
        return _MARKER.sub("${...}", value)
    if isinstance(value, list):
        return [take_unresolved(item, found, (*path, index)) for index, item in enumerate(value)]
    if isinstance(value, dict):
        items = [(take_unresolved(key, found, path), item) for key, item in value.items()]
        return {key: take_unresolved(item, found, (*path, key)) for key, item in items}
    return value


def _read_markers(text: str) -> Iterator[str]:
    return (bytes.fromhex(digits).decode(errors="replace") for digits in _MARKER.findall(text))
