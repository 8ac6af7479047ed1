"""Where each file of the output folder stands, and to whom a path there belongs.

All paths are relative to the output folder and use `/`.
"""

from __future__ import annotations

import functools
import re
from dataclasses import dataclass
from enum import Enum
from typing import Final

from kagent_render.diagnostics.model import PairRef, PlatformAgentRef
from kagent_render.target import base as target

ATTRIBUTES: Final = ".gitattributes"
KUSTOMIZATION: Final = "kustomization.yaml"
LOCK: Final = "revision.lock.yaml"
AGENT_PLUGINS: Final = "_agentplugins"
"""The folder of a namespace with a Component for each PlatformAgent; no Harness can have its name."""

COMPONENT_FILES: Final = ("configmap.yaml", "gateway.yaml", "status.yaml")
"""What a PlatformAgent's Component holds beside its lock and its kustomization."""

MAX_OUTPUT_DEPTH: Final = 5
"""The number of segments of the deepest path: a manifest's."""

_NAMESPACE: Final = re.compile(r"[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?")
_NAME: Final = re.compile(r"[a-z0-9](?:[-a-z0-9.]{0,251}[a-z0-9])?")
_HASH: Final = re.compile(r"-[0-9a-f]{12}")
_TEMPORARY: Final = re.compile(r"((?:.*/)?)\.([^/]+)\.kagent-render~")
_MAX_PREFIX_LENGTH: Final = 50


Owner = PairRef | PlatformAgentRef
"""To whom a folder of the output belongs."""


class FileRole(Enum):
    """What a file of the output folder is for."""

    MANIFEST = "manifest"
    LOCK = "lock"
    KUSTOMIZATION = "kustomization"
    ATTRIBUTES = "attributes"


@dataclass(frozen=True, slots=True)
class PathInfo:
    """The role of a path and whom it belongs to; None where it serves several."""

    role: FileRole
    owner: Owner | None = None

    @property
    def pair(self) -> PairRef | None:
        """The pair that the path belongs to; None where it belongs to a PlatformAgent, or serves several."""
        return self.owner if isinstance(self.owner, PairRef) else None


_SHARED: Final = {ATTRIBUTES: PathInfo(FileRole.ATTRIBUTES), KUSTOMIZATION: PathInfo(FileRole.KUSTOMIZATION)}


def has_valid_path(pair: PairRef) -> bool:
    """Whether a pair has a folder: its names are Kubernetes' and none is that of a file beside it."""
    return (
        _NAMESPACE.fullmatch(pair.namespace) is not None
        and all(_NAME.fullmatch(name) for name in (pair.harness, pair.template))
        and pair.harness != KUSTOMIZATION
    )


@functools.lru_cache(maxsize=65_536)
def pair_directory(pair: PairRef) -> str:
    """The folder of a pair; raises ValueError where it is not representable."""
    if not has_valid_path(pair):
        raise ValueError(f"`{pair}` has no folder")
    return f"{pair.namespace}/{pair.harness}/{pair.template}"


def agent_directory(agent: PlatformAgentRef) -> str:
    """The folder of a PlatformAgent; raises ValueError where its names cannot be paths."""
    if not _NAMESPACE.fullmatch(agent.namespace) or not _NAME.fullmatch(agent.name):
        raise ValueError(f"`{agent}` has no folder")
    return f"{agent.namespace}/{AGENT_PLUGINS}/{agent.name}"


def owner_directory(owner: Owner) -> str:
    """The folder of a pair or of a PlatformAgent."""
    return pair_directory(owner) if isinstance(owner, PairRef) else agent_directory(owner)


def lock_path(owner: Owner) -> str:
    """The path of the lock of a pair or of a PlatformAgent."""
    return f"{owner_directory(owner)}/{LOCK}"


def manifest_path(pair: PairRef, actor_template: str) -> str:
    """The path of one ActorTemplate of a pair; raises ValueError at a name that is not an object's."""
    if not _NAME.fullmatch(actor_template):
        raise ValueError(f"`{actor_template}` is not the name of an object")
    return f"{pair_directory(pair)}/{target.manifest_path(actor_template)}"


def temporary_path(path: str) -> str:
    """Where the file for `path` is written before it takes its place."""
    directory, separator, name = path.rpartition("/")
    return f"{directory}{separator}.{name}.kagent-render~"


def temporary_target(path: str) -> str | None:
    """The path that a temporary file was meant for; None where `path` is not one of ours."""
    match = _TEMPORARY.fullmatch(path)
    target = match[1] + match[2] if match else ""
    return target if classify_path(target) is not None else None


def classify_path(path: str) -> PathInfo | None:
    """What a path is for by its shape alone; None where this program writes no such path."""
    parts = path.split("/")
    if len(parts) == 1:
        return _SHARED.get(path)
    if len(parts) == 2:
        return (
            _SHARED[KUSTOMIZATION] if _NAMESPACE.fullmatch(parts[0]) and parts[1] == KUSTOMIZATION else None
        )
    if len(parts) < 4:
        return None
    if parts[1] == AGENT_PLUGINS:
        return _classify_agent_file(PlatformAgentRef(parts[0], parts[2]), "/".join(parts[3:]))
    pair = PairRef(*parts[:3])
    role = _role_in_pair(pair, "/".join(parts[3:])) if has_valid_path(pair) else None
    return PathInfo(role, pair) if role else None


_AGENT_ROLES: Final = {
    LOCK: FileRole.LOCK,
    KUSTOMIZATION: FileRole.KUSTOMIZATION,
    **dict.fromkeys(COMPONENT_FILES, FileRole.MANIFEST),
}


def _classify_agent_file(agent: PlatformAgentRef, name: str) -> PathInfo | None:
    valid = _NAMESPACE.fullmatch(agent.namespace) and _NAME.fullmatch(agent.name)
    return PathInfo(_AGENT_ROLES[name], agent) if valid and name in _AGENT_ROLES else None


def _role_in_pair(pair: PairRef, path: str) -> FileRole | None:
    if path in (LOCK, KUSTOMIZATION):
        return FileRole.LOCK if path == LOCK else FileRole.KUSTOMIZATION
    name = path.rpartition("/")[2].removesuffix(".yaml")
    return FileRole.MANIFEST if path == target.manifest_path(name) and _is_named_for(pair, name) else None


def _is_named_for(pair: PairRef, name: str) -> bool:
    """Whether an ActorTemplate's name is one that the pair's boundaries get (DESIGN 12)."""
    prefix = f"{pair.template}-{pair.harness}"[:_MAX_PREFIX_LENGTH].rstrip("-.")
    # Some generations have no dots in names.
    has_prefix = name.startswith((f"{prefix}-", f"{prefix}-".replace(".", "-")))
    return has_prefix and _HASH.fullmatch(name, len(name) - 13) is not None
