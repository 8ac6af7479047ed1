"""Find the Helm values that look like the switch of a bundled agent, but that kagent's chart ignores."""

from __future__ import annotations

import io
import posixpath
import re
import tarfile
import zlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from kagent_render.common.diagnostics.wording import format_list
from kagent_render.common.formats.document import as_list, as_mapping
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.sources.files.checkout import CHART_FILE
from kagent_render.sources.files.parsing import parse_values

_MAX_ARCHIVE_BYTES: Final = 32 * 1024**2
_SWITCH: Final = re.compile(r"(?i)(.*\.)?(agents\.[\w-]+|[\w-]*(?<!k)agents?)(\.(en|dis)abled?)?")

_Path = tuple[str, ...]


def list_ignored_switches(files: Mapping[str, bytes], layers: Sequence[object]) -> dict[str, str]:
    """Map paths such as `agents.k8s-agent.enabled` to the switch that works, or to "" if there is none.

    Those that should turn an agent off come first.

    Args:
        files: A chart and its dependencies, as Helm gets them. It may be a wrapper around kagent's.
        layers: The release's values.
    """
    charts = dict(_read_charts(files))
    if "kagent" not in charts:
        return {}
    prefix: _Path = ()
    for metadata, _ in charts.values():
        for dependency in get_list(metadata, "dependencies"):
            if get_field(dependency, "name") == "kagent":
                prefix = (str(dependency.get("alias") or "kagent"),)

    known, switches = _read_settings(charts)
    ignored = {}
    for layer in layers:
        for path, value in _walk(layer):
            own = path[len(prefix) :]
            if path[: len(prefix)] != prefix:
                is_ignored = path in known  # A wrapper passes on only what is under the chart's name.
            else:
                # A default of `{}` takes any keys, and Helm skips a condition that is not a boolean.
                is_known = any(own[: length + 1] in known for length in range(len(own)))
                is_ignored = not is_known or (own in known and isinstance(value, str))
            is_switch = _SWITCH.fullmatch(".".join(path)) or (own and (f"{own[0]}-agent", *own[1:]) in known)
            if is_ignored and is_switch and str(value).lower() in ("true", "false"):
                ignored[path] = value is True
    remedies = {}
    for path in sorted(ignored, key=ignored.__getitem__):
        switch = switches.get(_name_agent(path))
        remedies[_format_path(path)] = _format_path((*prefix, *switch) if switch else ())
    return remedies


def _read_settings(charts: Mapping[str, tuple[object, object]]) -> tuple[set[_Path], dict[str, _Path]]:
    """Return the paths of the values that kagent's chart has, and the switch for each `_name_agent`."""
    metadata, defaults = charts["kagent"]
    known, conditions = set(dict(_walk(defaults))), list[_Path]()
    for dependency in get_list(metadata, "dependencies"):
        for condition in str(get_field(dependency, "condition") or "").split(","):
            conditions.append(tuple(condition.strip().split(".")))
        if subchart := charts.get(dependency["name"]):
            known.update(dict(_walk(subchart[1], (dependency.get("alias") or dependency["name"],))))
    # A subchart's first condition decides whether it is installed, whatever other values it has.
    switches = [*sorted(known, key=len, reverse=True), *reversed(conditions)]
    return {*known, *conditions}, {_name_agent(path): path for path in switches if path[-1:] == ("enabled",)}


def format_remedy(switches: Mapping[str, str]) -> str:
    """Say what to write in place of some results of `list_ignored_switches`."""
    if not any(switches.values()):
        return "see `helm show values` for its switches"
    names = format_list(list(dict.fromkeys(filter(None, switches.values()))), 3)
    # The switch itself is ignored if its value is a string.
    return (
        f"set {names} to true or false, without quotes"
        if switches.keys() & switches.values()
        else f"use {names}"
    )


def _name_agent(switch: _Path) -> str:
    """Return `k8s` for `agents.k8s.enabled`, `kagent.k8sAgent` and `k8s-agent.disabled`."""
    keys = [key for key in ".".join(switch).lower().split(".") if not re.fullmatch("(en|dis)abled?", key)]
    return re.sub(r"[-_]", "", "".join(keys[-1:])).removesuffix("agent")


def _format_path(path: _Path) -> str:
    return ".".join(f'"{key}"' if "." in key else key for key in path)


def _walk(value: object, path: _Path = ()) -> Iterator[tuple[_Path, object]]:
    parts = as_mapping(value) or {str(get_field(item, "name")): item for item in as_list(value)}
    if not parts:
        yield path, value
    for key, part in parts.items():
        yield from _walk(part, (*path, key))


def _read_charts(files: Mapping[str, bytes]) -> Iterator[tuple[str, tuple[object, object]]]:
    """Yield the name of each chart, with its `Chart.yaml` and its default values."""
    unpacked = dict(files)
    for path in (path for path in files if path.endswith(".tgz")):
        with suppress(tarfile.TarError, zlib.error):
            data = zlib.decompressobj(zlib.MAX_WBITS | 16).decompress(files[path], _MAX_ARCHIVE_BYTES)
            with tarfile.open(fileobj=io.BytesIO(data), mode="r:") as archive:
                for member in archive:
                    if member.type == tarfile.REGTYPE and (content := archive.extractfile(member)):
                        unpacked[f"{path}/{member.name}"] = content.read()
    for path, data in unpacked.items():
        if posixpath.basename(path) == CHART_FILE:
            metadata = parse_values(data)
            names = [get_field(dependency, "name") for dependency in get_list(metadata, "dependencies")]
            values = parse_values(unpacked.get(path.removesuffix(CHART_FILE) + "values.yaml", b""))
            # A chart that could not be downloaded is empty, and a wrapper is often named `kagent` too.
            if names or values:
                yield path if "kagent" in names else str(get_field(metadata, "name")), (metadata, values)
