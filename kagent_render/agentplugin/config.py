"""Reads a plugin's `spec.config` as the operator does, down to what it ignores.

Where the keys of a plugin's config are written: lines of the text that `spec.config` holds.

Merges config as the operator does: mappings by key, lists by union, all else by replacement.

Names out of a manifest as a message shows them: few, and none too long.

Merges config as `merge` does, and tells what a later writer takes from an earlier one.

What is wrong with the configs of one agent's plugins, alone and together.

The diagnostics about `spec.config`, each made of what was found: key names alone, never a value.
"""

from __future__ import annotations

import dataclasses
from dataclasses import dataclass
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Final

from kagent_render.agentplugin.model import PluginConfig
from kagent_render.diagnostics.model import Severity, format_field
from kagent_render.diagnostics.reasons import Reason
from kagent_render.formats.yaml_reader import LazyLocator, SourceText, YAMLInvalidError, read_first_value
from kagent_render.formats.yaml_scalars import to_json_value

if TYPE_CHECKING:
    from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence

    from kagent_render.agentplugin.model import ConfiguredPlugin
    from kagent_render.api.hub import AgentPlugin
    from kagent_render.diagnostics.model import Diagnostic, FieldPath, SourcePosition


ALLOWED_SUBTREES: Final = ("approvals", "platforms", "platform_toolsets")
"""The top-level keys that a plugin may set."""

MAX_CONFIG_BYTES: Final = 1 << 20
"""What Kubernetes takes as the data of one ConfigMap."""

_TYPE_NAMES: Final = {list: "a list", str: "a text", bool: "a boolean"}

CONFIG_FIELD: Final = ("spec", "config")
"""The field of an AgentPlugin that holds YAML text."""

_MAX_NAMES_SHOWN: Final = 5
_MAX_SHOWN_LENGTH: Final = 100

MANAGED_SUBTREES: Final = ("platforms",)
"""The subtrees that the managed config takes, whatever profile a plugin is for."""

OVERLAY_SUBTREES: Final = ("approvals", "platform_toolsets")
"""The subtrees that the overlay of a plugin's profile takes."""

_MERGE_KEY: Final = "<<"

_WARNING: Final = Severity.WARNING
_MAX_LOSSES_SHOWN: Final = 3


def read_config(text: str) -> PluginConfig:
    """The config that YAML text holds; the first document counts, and blank text has no keys.

    What a few aliases make too large for any cluster is ignored here, where the operator fails with it.
    """
    if not text.strip():
        return PluginConfig()
    try:
        value = read_first_value(text.encode(errors="replace"))
    except YAMLInvalidError as error:
        return PluginConfig(problem=error.message, line=error.line, hint=error.hint)
    if value is None:
        return PluginConfig()
    if not isinstance(value, dict):
        kind = _TYPE_NAMES.get(type(value), "a number")
        hint = "write a mapping with keys among `approvals`, `platforms` and `platform_toolsets`"
        return PluginConfig(problem=f"the root is {kind} and no mapping", hint=hint)
    kept = {name: value[name] for name in ALLOWED_SUBTREES if name in value}
    if _minimum_size(kept, {}) > MAX_CONFIG_BYTES:
        problem = "it sets more than the 1 MiB that a ConfigMap holds"
        return PluginConfig(problem=problem, line=None, hint="shorten it")
    allowed = {name: _decode_like_go(entry) for name, entry in kept.items()}
    return PluginConfig(allowed, tuple(sorted(value.keys() - set(ALLOWED_SUBTREES))))


def config_status_message(config: PluginConfig) -> str:
    """The sentence that the operator adds to the plugin's status; empty where there is nothing to say."""
    if config.problem:
        location = "" if config.line is None else f"line {config.line}: "
        return f"spec.config is not valid YAML and was ignored: {location}{config.problem}."
    if config.dropped:
        allowed = ", ".join(ALLOWED_SUBTREES)
        return f"Ignored config key(s) outside the allowed subtrees [{allowed}]: {', '.join(config.dropped)}."
    return ""


def _minimum_size(value: Any, cache: dict[int, int]) -> int:
    """How many bytes a value has at least when it is written out; `known` has those of shared collections."""
    if isinstance(value, str):
        return len(value)
    if not isinstance(value, dict | list):
        return 1
    if id(value) not in cache:
        keys = sum(map(len, value)) if isinstance(value, dict) else 0
        items = value.values() if isinstance(value, dict) else value
        cache[id(value)] = keys + sum(_minimum_size(item, cache) + 1 for item in items)
    return cache[id(value)]


def _decode_like_go(value: Any) -> Any:
    """The same value as Go's JSON decoder gives it: every number a float64, every collection of its own."""
    if isinstance(value, dict):
        return {key: _decode_like_go(entry) for key, entry in value.items()}
    if isinstance(value, list):
        return [_decode_like_go(item) for item in value]
    return to_json_value(float(value)) if type(value) is int else value


def config_position(plugin: AgentPlugin, *paths: FieldPath) -> SourcePosition:
    """Where the first of some keys of a config is written; the config has to be one that can be read.

    Exact in a literal block; else, and without a key, the place of the config itself.
    """
    if not paths or plugin.document.locator.locate_literal(plugin.document.prefix + CONFIG_FIELD) is None:
        return plugin.document.position(CONFIG_FIELD)
    locator = LazyLocator(SourceText(plugin.config), 0, len(plugin.config))
    return plugin.document.text_position(CONFIG_FIELD, *min(locator.locate(path) for path in paths))


def config_line(plugin: AgentPlugin, line: int) -> SourcePosition:
    """Where a line of a config, from 1, is written."""
    return plugin.document.text_position(CONFIG_FIELD, line, 1)


def merge_configs(base: Mapping[str, Any], *extras: Mapping[str, Any]) -> dict[str, Any]:
    """`base` with each of `extras` merged into it in turn: a value that shares nothing with any of them.

    A list keeps its items and takes those that it lacks, in their order. Null, and a value of another type,
    replaces what is there.
    """
    merged = {key: _copy(value) for key, value in base.items()}
    lists = _ListMerger()
    for extra in extras:
        _merge_into(merged, extra, lists)
    return merged


def equality_key(value: Any) -> Hashable:
    """A stand-in that is equal for values that Go finds deeply equal: 1 and 1.0, but not 1 and true."""
    if isinstance(value, dict):
        return "mapping", frozenset((key, equality_key(entry)) for key, entry in value.items())
    if isinstance(value, list):
        return "list", tuple(equality_key(item) for item in value)
    return isinstance(value, bool), value


class _ListMerger:
    """Unites lists; what is in each is looked up once, however often it grows."""

    def __init__(self) -> None:
        # The list is kept beside its items, so that no other one is ever at its address.
        self._known: dict[int, tuple[list[Any], set[Hashable]]] = {}

    def extend_unique(self, base: list[Any], extra: list[Any]) -> None:
        """Append to `base` those items of `extra` that it lacks."""
        if id(base) not in self._known:
            self._known[id(base)] = (base, {equality_key(item) for item in base})
        _, known = self._known[id(base)]
        for item in extra:
            if (key := equality_key(item)) not in known:
                known.add(key)
                base.append(_copy(item))


def _merge_into(base: dict[str, Any], extra: Mapping[str, Any], lists: _ListMerger) -> None:
    for key, value in extra.items():
        existing = base.get(key)
        if isinstance(existing, dict) and isinstance(value, dict):
            _merge_into(existing, value, lists)
        elif isinstance(existing, list) and isinstance(value, list):
            lists.extend_unique(existing, value)
        else:
            base[key] = _copy(value)


def _copy(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _copy(entry) for key, entry in value.items()}
    return [_copy(item) for item in value] if isinstance(value, list) else value


def format_names(names: Sequence[str]) -> str:
    """Names as literals: `` `a`, `b` and 3 more ``."""
    shown = [f"`{_truncate_name(name)}`" for name in names[:_MAX_NAMES_SHOWN]]
    if len(names) > _MAX_NAMES_SHOWN:
        return f"{', '.join(shown)} and {len(names) - _MAX_NAMES_SHOWN:,} more"
    return _join_with_and(shown)


def format_paths(paths: Sequence[FieldPath]) -> str:
    """Keys within a config as literals, each with the keys that lead to it."""
    return format_names(
        [format_field(path) for path in paths[: _MAX_NAMES_SHOWN + 1]]
        + [""] * (len(paths) - _MAX_NAMES_SHOWN - 1)
    )


def _join_with_and(parts: Sequence[str]) -> str:
    """`a, b and c`."""
    *leading, last = parts
    return f"{', '.join(leading)} and {last}" if leading else last


def _truncate_name(name: str) -> str:
    return name if len(name) <= _MAX_SHOWN_LENGTH else f"{name[: _MAX_SHOWN_LENGTH - 1]}…"


@dataclass(slots=True)
class TrackedValue:
    """A value and the plugin that wrote it last, empty for the operator; a mapping's entries are Written."""

    writer: str
    value: Any


@dataclass(frozen=True, slots=True)
class Replacement:
    """A value that another one takes the place of, at `path`."""

    path: FieldPath
    earlier: TrackedValue

    @property
    def erases(self) -> bool:
        """Whether entries or items are lost, rather than one value."""
        return isinstance(self.earlier.value, dict | list) and bool(self.earlier.value)

    @property
    def writers(self) -> list[str]:
        """Who wrote what is lost, in the order of its entries."""
        lost = self.earlier.value
        entries = list(lost.values()) if isinstance(lost, dict) else []
        return list(dict.fromkeys(entry.writer for entry in entries or [self.earlier]))


def track_value(value: Any, writer: str) -> TrackedValue:
    """A value that `writer` writes where nothing is."""
    if isinstance(value, dict):
        return TrackedValue(writer, {key: track_value(entry, writer) for key, entry in value.items()})
    return TrackedValue(writer, list(value) if isinstance(value, list) else value)


def merge_tracked(
    base: dict[str, TrackedValue], extra: Mapping[str, Any], writer: str, path: FieldPath = ()
) -> Iterator[Replacement]:
    """Merge `extra` into `base`, which changes as the replacements are taken."""
    for key, value in extra.items():
        existing = base.get(key)
        if existing is not None and isinstance(existing.value, dict) and isinstance(value, dict):
            yield from merge_tracked(existing.value, value, writer, (*path, key))
        elif existing is not None and isinstance(existing.value, list) and isinstance(value, list):
            existing.value.extend(value)
        else:
            if existing is not None and not _is_same(existing, value):
                yield Replacement((*path, key), existing)
            base[key] = track_value(value, writer)


def _is_same(existing: TrackedValue, value: Any) -> bool:
    return not isinstance(existing.value, dict | list) and equality_key(existing.value) == equality_key(value)


_SPECIAL_SCALARS: Final = ("=", _MERGE_KEY)
"""Texts with a meaning of their own in YAML 1.1, which PyYAML refuses and yaml.v2 does not quote."""


def check_configs(
    configured: Iterable[ConfiguredPlugin],
    base: Mapping[str, Any],
    overlays: Mapping[str, Mapping[str, Any]] = MappingProxyType({}),
) -> Iterator[Diagnostic]:
    """The diagnostics about an agent's rendered plugins with their configs, in name order.

    `base` is the operator's managed config without plugins; `overlays` is what its overlay of a profile
    holds without plugins, by the profile as plugins name it.
    """
    managed = _track_operator_values(base)
    profiles = {profile: _track_operator_values(overlay) for profile, overlay in overlays.items()}
    for plugin, config in sorted(configured, key=lambda item: item[0].name):
        overlay = profiles.setdefault(plugin.profile, {})
        replaced = [
            *merge_tracked(managed, _subtrees(config, MANAGED_SUBTREES), plugin.name),
            *merge_tracked(overlay, _subtrees(config, OVERLAY_SUBTREES), plugin.name),
        ]
        yield from _check_config(plugin, config, base)
        yield from _check_replacements(
            plugin, replaced, list(_find_nulls(_subtrees(config, OVERLAY_SUBTREES), ()))
        )


def _check_config(plugin: AgentPlugin, config: PluginConfig, base: Mapping[str, Any]) -> Iterator[Diagnostic]:
    if config.problem:
        yield _report_invalid(plugin, config)
    if config.dropped:
        yield _report_dropped(plugin, config.dropped)
    overlaid = _subtrees(config, OVERLAY_SUBTREES)
    if unreadable := list(_find_unreadable(config.values, ())):
        yield _report_unreadable(plugin, unreadable)
    if unmergeable := list(_find_nested_lists(overlaid, ())):
        yield _report_unmergeable(plugin, unmergeable)
    if shadowed := list(_find_shadowed(overlaid, base, ())):
        yield _report_shadowed(plugin, shadowed)


def _check_replacements(
    plugin: AgentPlugin, replaced: Sequence[Replacement], nulls: Sequence[FieldPath]
) -> Iterator[Diagnostic]:
    erasing = [replacement for replacement in replaced if replacement.erases]
    if erasing:
        yield _report_erased(plugin, erasing)
    elif nulls:
        yield _report_nulls(plugin, nulls)
    # That a plugin replaces a value of the operator's own is what its config is for.
    conflicting = [item for item in replaced if not item.erases and item.earlier.writer]
    if conflicting:
        yield _report_conflicts(plugin, conflicting)


def _track_operator_values(value: Mapping[str, Any]) -> dict[str, TrackedValue]:
    return {key: track_value(entry, "") for key, entry in value.items()}


def _subtrees(config: PluginConfig, names: Sequence[str]) -> dict[str, Any]:
    return {name: config.values[name] for name in names if name in config.values}


def _find_nulls(value: Any, path: FieldPath) -> Iterator[FieldPath]:
    """The keys of an overlay that are null, and take what the profile itself has there."""
    for key, entry in value.items():
        if entry is None:
            yield (*path, key)
        elif isinstance(entry, dict):
            yield from _find_nulls(entry, (*path, key))


def _find_nested_lists(value: Any, path: FieldPath) -> Iterator[FieldPath]:
    """The outermost lists with a mapping or list in them, whose items the merge in the pod cannot compare."""
    if isinstance(value, list) and any(isinstance(item, dict | list) for item in value):
        yield path
    elif isinstance(value, dict):
        for key, entry in value.items():
            yield from _find_nested_lists(entry, (*path, key))


def _find_unreadable(value: Any, path: FieldPath) -> Iterator[FieldPath]:
    """The places of texts that the operator writes bare, and at which the pod's reader stops."""
    if isinstance(value, dict):
        for key, entry in value.items():
            if key == _MERGE_KEY:
                yield (*path, key)
            else:
                yield from _find_unreadable(entry, (*path, key))
    elif isinstance(value, list):
        yield from dict.fromkeys(path for item in value for _ in _find_unreadable(item, path))
    elif value in _SPECIAL_SCALARS:
        yield path


def _find_shadowed(value: Mapping[str, Any], base: Mapping[str, Any], path: FieldPath) -> Iterator[FieldPath]:
    """The keys whose value `base` sets to another."""
    for key, entry in value.items():
        pinned = base.get(key, entry)
        if isinstance(entry, dict) and isinstance(pinned, dict):
            yield from _find_shadowed(entry, pinned, (*path, key))
        elif not isinstance(pinned, dict) and equality_key(entry) != equality_key(pinned):
            yield (*path, key)


def _report_invalid(plugin: AgentPlugin, config: PluginConfig) -> Diagnostic:
    """A config that is ignored as a whole."""
    if config.line is None:
        summary, position = "the config cannot be applied", config_position(plugin)
    else:
        summary = f"line {config.line} of the config is not valid YAML"
        position = config_line(plugin, config.line)
    message = f"{summary}, so all is ignored: {config.problem}"
    return _config_diagnostic(
        plugin, Reason.PLUGIN_CONFIG_INVALID, message, config.hint or f"correct line {config.line}", position
    )


def _report_dropped(plugin: AgentPlugin, keys: Sequence[str]) -> Diagnostic:
    """Keys that are ignored, for the operator takes but three."""
    message = f"the operator ignores {format_names(keys)}, for a plugin may set only {format_names(ALLOWED_SUBTREES)}"
    misspelled = [
        (key, name) for key in keys for name in ALLOWED_SUBTREES if key.lower().replace("-", "_") == name
    ]
    hint = f"rename it to `{misspelled[0][1]}`" if misspelled else "remove what is ignored from `spec.config`"
    position = config_position(plugin, *((key,) for key in keys))
    return _config_diagnostic(plugin, Reason.PLUGIN_CONFIG_DROPPED, message, hint, position)


def _report_erased(plugin: AgentPlugin, replacements: Sequence[Replacement]) -> Diagnostic:
    """Mappings and lists of the operator or of earlier plugins that are replaced as a whole."""
    losses = [_describe_loss(replacement) for replacement in replacements[:_MAX_LOSSES_SHOWN]]
    more = len(replacements) - len(losses)
    message = "; ".join(losses) + (f"; and so at {more:,} more keys" if more else "")
    hint = "write a mapping or a list as it is there, or leave the key out"
    return _config_diagnostic(
        plugin, Reason.PLUGIN_CONFIG_ERASES, message, hint, _first_position(plugin, replacements), _WARNING
    )


def _report_nulls(plugin: AgentPlugin, paths: Sequence[FieldPath]) -> Diagnostic:
    """Nulls in an overlay, which replace what the profile's own configuration has."""
    are = "are" if len(paths) > 1 else "is"
    message = f"{format_paths(paths)} {are} null, which erases what the profile itself has there"
    hint = "write a value, or leave the key out"
    position = config_position(plugin, *paths)
    return _config_diagnostic(plugin, Reason.PLUGIN_CONFIG_ERASES, message, hint, position, _WARNING)


def _report_conflicts(plugin: AgentPlugin, replacements: Sequence[Replacement]) -> Diagnostic:
    """Values that earlier plugins set otherwise."""
    paths = format_paths([replacement.path for replacement in replacements])
    writers = list(dict.fromkeys(replacement.earlier.writer for replacement in replacements))
    are, plugins = ("are" if len(replacements) > 1 else "is"), ("plugins" if len(writers) > 1 else "plugin")
    others = f"{plugins} {format_names(writers)}"
    message = f"{paths} {are} set otherwise by {others}; `{plugin.name}` wins, as the last by name"
    hint = f"set {'each' if len(replacements) > 1 else 'it'} in one plugin alone"
    return _config_diagnostic(
        plugin, Reason.PLUGIN_CONFLICT, message, hint, _first_position(plugin, replacements), _WARNING
    )


def _report_unmergeable(plugin: AgentPlugin, paths: Sequence[FieldPath]) -> Diagnostic:
    """Lists that the merge in the pod may fail at, and the whole overlay of the profile with it."""
    message = (
        f"the items of {format_paths(paths)} are mappings or lists: where the profile has that list too, "
        "the pod applies nothing that plugins set for the profile, and enables none of them there"
    )
    hint = "write items that are texts, numbers or booleans"
    position = config_position(plugin, *paths)
    return _config_diagnostic(plugin, Reason.PLUGIN_CONFIG_UNMERGEABLE, message, hint, position, _WARNING)


def _report_unreadable(plugin: AgentPlugin, paths: Sequence[FieldPath]) -> Diagnostic:
    """Texts at which the pod stops reading what the operator writes."""
    holds = "hold" if len(paths) > 1 else "holds"
    message = (
        f"{format_paths(paths)} {holds} the text `=` or `<<`, which the operator writes without quotes: "
        "the pod cannot read the file then, and ignores it as a whole"
    )
    hint = "write another text"
    position = config_position(plugin, *paths)
    return _config_diagnostic(plugin, Reason.PLUGIN_CONFIG_UNMERGEABLE, message, hint, position, _WARNING)


def _report_shadowed(plugin: AgentPlugin, paths: Sequence[FieldPath]) -> Diagnostic:
    """Values that the managed config, which holds for every profile, hides."""
    message = f"the operator's managed config sets {format_paths(paths)} otherwise, for every profile"
    hint = f"remove {format_paths(paths)}"
    position = config_position(plugin, *paths)
    return _config_diagnostic(plugin, Reason.PLUGIN_NOT_SERVED, message, hint, position, _WARNING)


def _describe_loss(replacement: Replacement) -> str:
    value, path = replacement.earlier.value, format_paths([replacement.path])
    kind, lost = ("mapping", format_names(list(value))) if isinstance(value, dict) else ("list", "its items")
    writers = [f"plugin `{writer}`" if writer else "the operator" for writer in replacement.writers]
    return f"{path} is no {kind} here, which erases what {_join_with_and(writers)} wrote: {lost}"


def _first_position(plugin: AgentPlugin, replacements: Sequence[Replacement]) -> SourcePosition:
    return config_position(plugin, *(replacement.path for replacement in replacements))


def _config_diagnostic(
    plugin: AgentPlugin,
    reason: Reason,
    message: str,
    hint: str,
    source: SourcePosition,
    severity: Severity = Severity.ERROR,
) -> Diagnostic:
    # The line of a key may hold its value, and that may be a credential.
    diagnostic = plugin.document.diagnostic(
        reason, CONFIG_FIELD, message, hint=hint, severity=severity, sensitive=True
    )
    return dataclasses.replace(diagnostic, source=source)
