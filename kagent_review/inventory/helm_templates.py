"""Prove that Helm templates give the same result in every cluster and at any time.

The review builds a chart without a cluster. A template such as `{{ if .Release.IsUpgrade }}` could therefore
show us a harmless agent, and deploy a powerful one. Searching for suspicious words would not be enough, since
`{{ index . $a $b }}` can read the same field with computed keys. So we parse the templates.

A template can learn about the cluster or the time by calling a function, or by reading Helm's top-level
object (the *context*). Allowlists limit both the functions and the context's fields. To keep a function from
reading other fields, the whole context may only be stored in a new variable or passed to a named template.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from kagent_render.common.gotemplate.errors import TemplateSyntaxError
from kagent_render.common.gotemplate.parse import (
    Action,
    Branch,
    Chain,
    CommandNode,
    Constant,
    Dot,
    Field,
    Function,
    Invoke,
    Node,
    Operand,
    Pipeline,
    Variable,
    parse_definitions,
)

# `tpl` is absent because it runs values as code, and `keys` and `values` because their order is random.
_FUNCTIONS: Final = frozenset(
    """
    and or not eq ne lt le gt ge len index slice print printf println include required fail
    default empty coalesce ternary all any kindIs kindOf typeIs typeOf deepEqual semverCompare
    quote squote indent nindent trim trimAll trimPrefix trimSuffix trunc substr replace repeat cat nospace
    upper lower title camelcase kebabcase snakecase contains hasPrefix hasSuffix base dir ext
    join split splitList regexMatch regexFind regexReplaceAll regexSplit b64enc b64dec sha1sum sha256sum
    toString toStrings toYaml toJson toPrettyJson toRawJson fromYaml fromYamlArray fromJson fromJsonArray
    int int64 float64 atoi add add1 sub mul div mod min max until
    list tuple first last rest append prepend concat compact uniq without has sortAlpha
    dict get set unset hasKey dig pick omit pluck merge mergeOverwrite deepCopy
    """.split()  # noqa: SIM905
)
_FIELDS: Final = (
    *((name,) for name in ("Values", "Chart", "Files", "Template")),
    *(("Release", name) for name in ("Name", "Namespace", "Service")),
)
"""The fields of the context that are the same in every cluster, such as `.Values` and `.Release.Name`."""
_TOP_LEVEL: Final = b""
"""Our name for the part of a file that is outside any `define`."""


class _NotAllowedError(Exception):
    """A template uses Helm's top-level object (the context) in a way that is not on the allowlist."""


def is_cluster_independent(files: Iterable[bytes]) -> bool:
    """Return True only if the output of a chart's template files provably depends on nothing but its inputs.

    The inputs are the chart's files and values, and the release's name and namespace.
    """
    try:
        _ContextChecker(files).check_template(_TOP_LEVEL)
    except (_NotAllowedError, TemplateSyntaxError, UnicodeDecodeError, RecursionError):
        return False
    return True


class _ContextChecker:
    """Checks every use of Helm's top-level object (the context) in a chart's templates.

    In each method, `holders` is the set of names that may refer to the context, such as `.`, `$` or `$root`.
    """

    def __init__(self, files: Iterable[bytes]) -> None:
        self._unchecked: defaultdict[object, list[tuple[Node, ...]]] = defaultdict(list)
        for content in files:
            # The parser rejects any function that is not in `_FUNCTIONS`.
            for name, body in parse_definitions(content.decode(), _TOP_LEVEL, _FUNCTIONS).items():
                self._unchecked[name].append(body)
                # A `define` named after a template file can replace that file, and so receive the context.
                if b"/templates/" in name:
                    raise _NotAllowedError

    def check_template(self, name: object) -> None:
        """Check every definition of the named template `name`, which receives Helm's root context."""
        for body in self._unchecked.pop(name, ()):
            self._check_nodes(body, {".", "$"})

    def _check_nodes(self, nodes: Iterable[Node], holders: set[str]) -> None:
        for node in nodes:
            match node:
                # `{{ $root := . }}` gives the context another name.
                case Action(Pipeline((variable,), False, (CommandNode((value,)),))) if _is_context(
                    value, holders
                ):
                    holders.add(variable)
                # `{{ template "labels" . }}` passes the context on.
                case Invoke(name, Pipeline((), _, (CommandNode((value,)),))) if _is_context(value, holders):
                    self.check_template(name)
                # Any other action must not see the whole context.
                case Action(pipeline) | Invoke(_, Pipeline() as pipeline):
                    self._check_value(pipeline, holders)
                # Inside `with` and `range`, the dot stands for another value.
                case Branch(keyword, pipeline, body, otherwise):
                    self._check_value(pipeline, holders)
                    self._check_nodes(body, set(holders) if keyword == "if" else holders - {"."})
                    self._check_nodes(otherwise, set(holders))

    def _check_value(self, value: Operand | CommandNode, holders: set[str]) -> None:
        """Raise an error if an expression exposes Helm's root context or one of its forbidden fields."""
        parts: Iterable[Operand | CommandNode] = ()
        match value:
            # `include "labels" .` passes the context on, so we check that template too.
            case CommandNode((Function("include"), name, argument)) if _is_context(argument, holders):
                parts = (name,)
                # A computed name may select any template.
                candidates = [name.value] if isinstance(name, Constant) else list(self._unchecked)
                for candidate in candidates:
                    self.check_template(candidate)
            case CommandNode():
                parts = value.operands
            case Pipeline():
                parts = value.commands
            case Chain():
                parts = (value.operand,)
            case _:
                path = _context_path(value, holders)
                if path is not None and path[:1] not in _FIELDS and path[:2] not in _FIELDS:
                    raise _NotAllowedError
        for part in parts:
            self._check_value(part, holders)


def _context_path(value: Operand, holders: set[str]) -> tuple[str, ...] | None:
    """Return the field path that an operand reads from Helm's root context, or None for any other operand."""
    if isinstance(value, Variable):
        return value.names if value.name in holders else None
    if isinstance(value, Dot | Field) and "." in holders:
        return value.names if isinstance(value, Field) else ()
    return None


def _is_context(value: Operand, holders: set[str]) -> bool:
    return _context_path(value, holders) == ()
