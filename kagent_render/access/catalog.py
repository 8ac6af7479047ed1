"""Recognize the MCP servers in `catalog.toml`, and list the tools that their options leave enabled."""

from __future__ import annotations

import posixpath
import re
import tomllib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from importlib import resources
from typing import Any, Final

from kagent_render.access.rbac import Permissions, parse_permissions
from kagent_render.common.formats.document import Document
from kagent_render.manifests.objects import get_field, get_list
from kagent_render.manifests.toolpins import Ability

KAGENT_TOOLS: Final = "kagent-tools"
_TRUE: Final = ("true", "t", "1")
_UNREAD_CONFIGURATION: Final = {"list-output": "yaml", "toolsets": "${unread}"}
"""The most permissive options, which stand in for a configuration file that is not in the repository."""

FindConfigMaps = Callable[[str], Sequence[Document]]


@dataclass(frozen=True, slots=True)
class ToolEffect:
    """What a tool does. `catalog.toml` explains the fields. The default is a harmless tool."""

    requests: Permissions = frozenset()
    escalates: bool = False
    abilities: tuple[Ability, ...] = ()


@dataclass(frozen=True, slots=True)
class Program:
    """A known MCP server, as it is configured.

    Attributes:
        tools: The effect of each tool in the catalog, or None if an option disables the tool.
        may_have_more: Whether it may have tools that the catalog lacks.
        has_other_login: Whether it calls Kubernetes with other credentials than its Pod's.
        accepts_tokens: Whether it calls Kubernetes with the caller's Authorization header, if there is one.
    """

    name: str
    tools: Mapping[str, ToolEffect | None]
    may_have_more: bool
    has_other_login: bool
    accepts_tokens: bool


@cache
def load_catalog() -> dict[str, Any]:
    """Return the content of `catalog.toml`, by program."""
    return tomllib.loads(resources.files(__package__).joinpath("catalog.toml").read_text(encoding="utf-8"))


def configure(name: str, options: Mapping[str, str]) -> Program:
    """Apply options, such as `{"read-only": "true"}`, to a program of the catalog."""
    entry = load_catalog()[name]
    toolsets = set(re.findall(r"[^,\s\"']+", options.get(entry["toolsets_option"], "")))
    # An unfamiliar name may be a variable, which could enable any toolset.
    is_unfamiliar = not toolsets <= entry["toolsets"].keys()
    tools: dict[str, ToolEffect | None] = {}
    for toolset, groups in entry["toolsets"].items():
        for group in groups:
            requests = parse_permissions(*group.get("requests", ()))
            effect = ToolEffect(
                requests, group.get("escalates", False), tuple(map(Ability, group.get("abilities", ())))
            )
            if any(
                options.get(option, safe) == safe for option, safe in group.get("harmless_with", {}).items()
            ):
                effect = ToolEffect()
            is_selected = not toolsets or is_unfamiliar or toolset in toolsets
            is_disabled = any(options.get(flag, "").lower() in _TRUE for flag in group.get("disabled_by", ()))
            tools |= dict.fromkeys(group["tools"], effect if is_selected and not is_disabled else None)
    has_other_login = any(options.get(option, "") not in ("", "false") for option in entry["login_options"])
    return Program(name, tools, is_unfamiliar, has_other_login, entry.get("accepts_tokens", False))


@cache
def list_sensitive_tools() -> set[str]:
    """Return the names of the tools that are not harmless in some program of the catalog."""
    programs = [configure(name, _UNREAD_CONFIGURATION) for name in load_catalog()]
    return {name for program in programs for name, effect in program.tools.items() if effect != ToolEffect()}


def recognize(pod: object, container: object, find_config_maps: FindConfigMaps) -> Program | None:
    """Return the known program that a container of a Pod spec runs, if any."""
    words = " ".join(map(str, get_list(container, "command") + get_list(container, "args"))).split()
    source = str(get_field(container, "image"))
    # kmcp servers often start a package with npx or uvx, in a generic image.
    if words[:1] in (["npx"], ["uvx"]):
        source = next((word for word in words[1:] if not word.startswith("-")), source)
    for name, entry in load_catalog().items():
        # Any registry matches, since many clusters use a mirror. Changing it is a risky edit of its own.
        if match := re.fullmatch(rf"(?:.*/)?(?:{entry['image']})(?:[:@=]+v?([\d.]*)[^/]*)?", source):
            program = configure(name, _read_options(pod, container, words, find_config_maps))
            # A tag without a version, such as `latest`, is taken to be one that the catalog covers.
            is_newer = _parse_version(match[1] or "") > max(map(_parse_version, entry["versions"]))
            return replace(program, may_have_more=program.may_have_more or is_newer)
    return None


def _parse_version(version: str) -> list[int]:
    return list(map(int, re.findall(r"\d{1,9}", version)))


def _read_options(
    pod: object, container: object, words: list[str], find_config_maps: FindConfigMaps
) -> dict[str, str]:
    """Return a container's flags, the settings in its `--config` file, and its variables as `$NAME`."""
    options: dict[str, str] = {}
    for word, following in zip(words, [*words[1:], "-"], strict=False):
        if word == "--":
            break
        if word.startswith("--"):
            name, has_value, value = word[2:].partition("=")
            if not has_value:
                value = "true" if following.startswith("-") else following
            # Lists add up. Any other flag that is repeated gets a value that restricts nothing.
            options[name] = f"{options[name]},{value}" if options.get(name, value) != value else value
    for variable in get_list(container, "env"):
        value = get_field(variable, "value") if get_field(variable, "valueFrom") is None else "unread"
        options[f"${get_field(variable, 'name')}"] = str(value or "")
    if "config-dir" in options:
        return _UNREAD_CONFIGURATION | options
    if "config" in options:
        return _read_configuration(pod, container, options["config"], find_config_maps) | options
    return options


def _read_configuration(
    pod: object, container: object, path: str, find_config_maps: FindConfigMaps
) -> dict[str, str]:
    directory, key = posixpath.split(path)
    volumes = {str(get_field(volume, "name")): volume for volume in get_list(pod, "volumes")}
    texts = set()
    for mount in get_list(container, "volumeMounts"):
        if str(get_field(mount, "mountPath")).rstrip("/") in (directory, path):
            name = get_field(volumes, str(mount.get("name")), "configMap", "name")
            for config_map in find_config_maps(str(name)):
                texts.add(str(get_field(config_map.value, "data", str(mount.get("subPath") or key))))
    try:
        (text,) = texts
        settings = tomllib.loads(text)
    except ValueError:  # The file is missing or invalid, or it differs between environments.
        return _UNREAD_CONFIGURATION
    options = {}
    for name, value in settings.items():
        options[name.replace("_", "-")] = ",".join(map(str, value)) if isinstance(value, list) else str(value)
    return options
