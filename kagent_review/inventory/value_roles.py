"""Find the roles and bindings in a release's Helm values. Many charts print them as they are."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from kagent_render.manifests.objects import walk_fields
from kagent_render.sources.builds.built import split_stream
from kagent_review.inventory.links.graph import ObjectGraph
from kagent_review.inventory.needs import COMMON_NAMES, ROLE_KINDS, Needs
from kagent_review.inventory.units import normalize, without_tuning

_ROLE_FIELDS: Final = ("subjects", "roleRef", "aggregationRule")
_ROLE_TEXT: Final = re.compile(r"""kind["']?: *["']?(Cluster)?Role|\b(subjects|roleRef|verbs)["']?[:\[.=]""")
"""Matches a role or binding that is written as YAML, JSON, a template or a `--set` flag."""
_SWITCHES: Final = ("enabled", "create")
_EVERYONE: Final = frozenset(("system:serviceaccounts", "system:authenticated"))


class ValueRole(NamedTuple):
    """A role or binding in Helm values.

    Attributes:
        content: All that decides what it grants. It may hold credentials, so it is only ever compared.
        words: Every name in it. Each chart has its own layout, so we cannot tell which is a subject.
    """

    content: object
    words: frozenset[str]

    @property
    def is_binding(self) -> bool:
        """Whether it gives a role to somebody, as opposed to defining one."""
        return not self.words.isdisjoint(("subjects", "roleRef"))


def find_value_roles(layers: Sequence[object]) -> list[ValueRole]:
    """Return the roles and bindings in a release's `HelmSource.layers`."""
    flags = [layer for layer in layers if isinstance(layer, str)]
    values = merge_layers([{}, *(layer for layer in layers if isinstance(layer, dict))])
    contents = []
    for content in _walk_roles(values, []):
        # A flag can replace one field of an object in the values.
        contents.append([*content, *_select_flags(flags, content)])
    # Several flags, such as `--set=objects[0].kind=RoleBinding`, make up one object.
    contents += _walk_roles(" ".join(flags), [])
    if not contents:
        return []
    accounts = [text for field, text in walk_fields(values) if "serviceaccount" in str(field[-2:]).lower()]
    roles = []
    for content in contents:
        # A template can take its subject or its role from any other value.
        if "{{" in repr(content):
            content.append(without_tuning(values))
        # A chart binds rules that have no subject to the account that it runs as.
        elif not {"subjects", "kind"} & _list_words(content):
            content.append(accounts)
        roles.append(ValueRole(content, _list_words(content)))
    return roles


def _select_flags(flags: Sequence[str], content: Sequence[object]) -> list[str]:
    """Return the flags that set anything under the top-level key of a role from `_walk_roles`."""
    # A role at the top of the values has no such key, and a template can read any value.
    if len(content) == 1 or "{{" in repr(content):
        return list(flags)
    _switches, key, *_ = content
    # One flag can hold several assignments, as in `--set=a=1,b[0]=2`. A backslash escapes a dot in a key.
    assignment = re.compile(rf"[=,]{re.escape(str(key))}[\[.=]")
    return [flag for flag in flags if assignment.search(flag.replace("\\", ""))]


def merge_layers(layers: Sequence[object]) -> object:
    """Return the values that Helm gets from several files. A later one wins."""
    mappings = [layer for layer in layers if isinstance(layer, dict)]
    if not isinstance(layers[-1], dict):
        return layers[-1]
    merged = {}
    for key in dict.fromkeys(key for layer in mappings for key in layer):
        merged[key] = merge_layers([layer[key] for layer in mappings if key in layer])
    return merged


def _walk_roles(value: object, context: list[object]) -> Iterator[list[object]]:
    """Yield each role after its `context`: the keys that may name it, and the switches that may enable it."""
    if isinstance(value, str) and _ROLE_TEXT.search(value):
        for text in split_stream(value):
            if _ROLE_TEXT.search(text):
                yield [*context, normalize(text.encode(errors="replace"))]
    elif isinstance(value, list):
        for item in value:
            yield from _walk_roles(item, context)
    elif isinstance(value, dict):
        has_rules = "verbs" in value or "'verbs'" in repr(value.get("rules"))
        if has_rules or str(value.get("kind")) in ROLE_KINDS or any(field in value for field in _ROLE_FIELDS):
            yield [*context, value]
            return
        switches = [value.get(name) for name in _SWITCHES]
        for key, part in value.items():
            yield from _walk_roles(part, [*context, switches, key])


def _list_words(content: object) -> frozenset[str]:
    text = repr(content).replace("\\n", " ")
    # `system:serviceaccount:shop:tools` counts both as a whole and in its parts.
    return frozenset([*re.findall(r"[\w./:-]*\w", text), *re.findall(r"[\w-]+", text)])


def list_relevant_roles(
    roles: Sequence[ValueRole], namespace: str, needs: Needs, graph: ObjectGraph
) -> list[object]:
    """Return a unit (see `units.py`) for each of a release's `roles` that concerns an agent's path."""
    units: list[object] = []
    for role in roles:
        if not _is_on_path(role, namespace, needs):
            continue
        unit = [namespace, role.content]
        # The role of a binding may be elsewhere in the values, or in a manifest that nothing else binds.
        if role.is_binding:
            # Without an ordinary `roleRef`, we cannot tell which of them it is.
            wanted = {text for field, text in walk_fields(role.content) if field[-2:] == ("roleRef", "name")}
            for other in roles:
                if not other.is_binding and (not wanted or wanted & other.words or "{{" in repr(wanted)):
                    unit.append(other.content)
            for name in sorted(role.words):
                for manifest in (*graph.find("ClusterRole", None, name), *graph.find("Role", None, name)):
                    unit.append([manifest.value.get("rules"), manifest.value.get("aggregationRule")])
        units.append(unit)
    return units


def _is_on_path(role: ValueRole, release_namespace: str, needs: Needs) -> bool:
    if role.words & (needs.targets | needs.roles | needs.role_labels):
        return True
    if not role.is_binding:
        return False
    # An agent that can run a Pod in a namespace can use every account there.
    namespaces = {release_namespace, *role.words}
    if namespaces & needs.footholds:
        return True
    for namespace, name in needs.accounts:
        if role.words & {*_EVERYONE, f"system:serviceaccounts:{namespace}"}:
            return True
        # Every namespace has an account named `default`, so that word alone says nothing.
        if name in role.words and (name not in COMMON_NAMES or not namespace or namespace in namespaces):
            return True
    return False
