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

from kagent_render.common.formats.document import as_list, as_mapping
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.sources.files.checkout import CHART_FILE
from kagent_render.sources.files.parsing import parse_values

_MAX_ARCHIVE_BYTES: Final = 32 * 1024**2
_SWITCH: Final = re.compile(r"(?i)(.*\.)?(agents\.[\w-]+|[\w-]*(?<!k)agents?)(\.(en|dis)abled?)?")

_Path = tuple[str, ...]


def list_ignored_switches(files: Mapping[str, bytes], layers: Sequence[object]) -> list[str]:
    """Return paths such as `agents.k8s-agent.enabled`, starting with those that should turn an agent off.

    Args:
        files: A chart and its dependencies, as Helm gets them. It may be a wrapper around kagent's.
        layers: The release's values.
    """
    charts = dict(_read_charts(files))
    if "kagent" not in charts:
        return []
    prefix: _Path = ()
    for metadata, _ in charts.values():
        for dependency in get_list(metadata, "dependencies"):
            if get_field(dependency, "name") == "kagent":
                prefix = (str(dependency.get("alias") or "kagent"),)

    metadata, defaults = charts["kagent"]
    known = set(dict(_walk(defaults)))
    for dependency in get_list(metadata, "dependencies"):
        for condition in str(get_field(dependency, "condition")).split(","):
            known.add(tuple(condition.strip().split(".")))
        if subchart := charts.get(dependency["name"]):
            known.update(dict(_walk(subchart[1], (dependency.get("alias") or dependency["name"],))))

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
                ignored[".".join(f'"{key}"' if "." in key else key for key in path)] = value is True
    return sorted(ignored, key=ignored.__getitem__)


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
