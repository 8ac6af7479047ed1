"""A pair's committed files as the revision that they prepared, once everything about them was verified.

Checks one committed ActorTemplate against the lock that names it.

What served last, kept in a folder: a restart without the repository goes on with it.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import tempfile
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from kagent_apply.model.instance import AgentName, PreparedMember, PreparedRevision
from kagent_render.diagnostics.model import PairRef
from kagent_render.formats.json import CanonicalFormError, canonical_json, json_digest
from kagent_render.formats.yaml_reader import YAMLInvalidError, read_yaml
from kagent_render.lock.io import LockProblem, read_lock
from kagent_render.net import sanitize_text
from kagent_render.output.layout import LOCK, has_valid_path
from kagent_render.source.config import TARGETS
from kagent_render.target.ate_v1alpha1 import validate_resource
from kagent_render.target.ateapi_rules import RELEASED
from kagent_render.target.base import identity_hash, manifest_path
from kagent_render.target.registry import get_target

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping
    from pathlib import Path

    from kagent_render.lock.model import Lock, LockedBoundary
    from kagent_render.target.base import SchemaViolation


MAX_MEMBERS: Final = 64
"""A tree has no more nodes, so that there are no more boundaries (DESIGN 6)."""

MAX_LABELS: Final = 256
"""Labels of an AgentTemplate: each is stored with every instance, so that it can be listed by it."""

_CREDENTIALS: Final = "ate-secret://k8s.io/default/"

_RELEASES: Final = {"ateapi/v0.4": RELEASED}

_CACHE_VERSION: Final = 1
_SUFFIX: Final = ".json"
_MAX_CACHE_FILE_BYTES: Final = 256 << 20
"""A lock and 64 manifests of the largest size, half of it: what is larger was not written by this program."""


class UnusableError(Exception):
    """Files of a pair that cannot be relied on: one sentence that names the file."""


@dataclass(frozen=True, slots=True)
class VerifiedRevision:
    """A revision with the bytes of its lock, from which it can be verified again."""

    revision: PreparedRevision
    lock: bytes

    @property
    def size(self) -> int:
        """The bytes of its lock and manifests."""
        return len(self.lock) + sum(len(member.manifest) for member in self.revision.members)


def verify_pair(agent: AgentName, lock: bytes, manifest: Callable[[str], bytes | None]) -> VerifiedRevision:
    """The revision of a lock and of the manifests that it names, by their paths beside it.

    Raises UnusableError at the first thing that is not as it has to be, whatever its digests say.
    """
    read = read_lock(lock, LOCK)
    if isinstance(read, LockProblem):
        raise UnusableError(f"`{LOCK}`: {read.diagnostic.message}")
    if problem := _lock_problem(read, agent):
        raise UnusableError(f"`{LOCK}`: {problem}")
    boundaries = sorted(read.boundaries, key=lambda boundary: boundary.path)
    egress = {entry.boundary: entry.rules for entry in read.egress}
    members = tuple(
        _member(boundary, manifest(boundary.manifest), read.target, agent, egress.get(boundary.path))
        for boundary in boundaries
    )
    labels = next(template.labels for template in read.templates if not template.path)
    return VerifiedRevision(PreparedRevision(agent, read.revision, read.target, dict(labels), members), lock)


def _lock_problem(lock: Lock, agent: AgentName) -> str | None:
    if (lock.pair.namespace, lock.pair.harness, lock.pair.template) != (
        agent.namespace,
        agent.harness,
        agent.agent_template,
    ):
        return f"the lock is that of `{sanitize_text(str(lock.pair))}`"
    if lock.target not in TARGETS:
        return f"the target `{sanitize_text(lock.target)}` needs a newer kagent-apply"
    paths = [boundary.path for boundary in lock.boundaries]
    if "" not in paths or len(set(paths)) < len(paths) or len(paths) > MAX_MEMBERS:
        return f"the boundaries are not the root and at most {MAX_MEMBERS - 1} others, each once"
    if any(len(template.labels) > MAX_LABELS for template in lock.templates):
        return f"an AgentTemplate has more than {MAX_LABELS} labels"
    return None


def _member(
    boundary: LockedBoundary,
    content: bytes | None,
    target: str,
    agent: AgentName,
    rules: tuple[Mapping[str, Any], ...] | None,
) -> PreparedMember:
    if content is None:
        raise UnusableError(f"`{boundary.manifest}` is missing")
    if problem := manifest_problem(content, target, agent, boundary):
        raise UnusableError(f"`{boundary.manifest}` {problem}")
    if problem := _egress_problem(rules, target, agent):
        raise UnusableError(f"`{LOCK}`: the egress of the boundary `{boundary.path}` {problem}")
    return PreparedMember(boundary.path, boundary.actor_template, boundary.spec_digest, content, rules)


def _egress_problem(rules: tuple[Mapping[str, Any], ...] | None, target: str, agent: AgentName) -> str | None:
    """A policy that no actor could have, or that hands out the credentials of another namespace."""
    from kagent_render.target.registry import get_target

    if (rules is not None) != get_target(target).INJECTS_CREDENTIALS:
        return f"has rules that `{target}` does not have" if rules is not None else "has no rules"
    if rules is None:
        return None
    from kagent_render.target.ateapi_validation import read_rules

    read = read_rules(list(rules))
    if isinstance(read, list):
        return f"is no policy: `{read[0].path}`: {read[0].message}"
    if not all(_is_own(uri, agent) for uri in _credential_uris(rules)):
        return "names a credential of another namespace"
    return None


def _is_own(uri: str, agent: AgentName) -> bool:
    """Whether a credential is a key of a Secret in the agent's namespace (facts 4.4)."""
    own = f"{_CREDENTIALS}{agent.namespace}/"
    names = uri.removeprefix(own).split("/")
    return uri.startswith(own) and len(names) == 2 and not {"", ".", ".."}.intersection(names)


def _credential_uris(value: object) -> Iterator[str]:
    if isinstance(value, dict):
        for name, inner in value.items():
            if name == "credentialUri":
                yield str(inner)
            else:
                yield from _credential_uris(inner)
    elif isinstance(value, list | tuple):
        for inner in value:
            yield from _credential_uris(inner)


def manifest_problem(content: bytes, target: str, agent: AgentName, boundary: LockedBoundary) -> str | None:
    """Why a file is not the manifest of a boundary, as a sentence about it; None where it is.

    Its spec has the digest that the lock says, its name is made of that and of whose it is, its bytes are as
    kagent-render writes them, and it is an ActorTemplate of its target.
    """
    try:
        documents = read_yaml(content)
    except YAMLInvalidError as error:
        return f"is not YAML: {error.message}"
    if len(documents) != 1 or not isinstance(documents[0].value, dict):
        return "does not hold one object"
    value = documents[0].value
    try:
        return _identity_problem(content, value, target, agent, boundary) or _shape_problem(value, target)
    except CanonicalFormError:
        return "has a value without a canonical form"


def _identity_problem(
    content: bytes, value: dict[str, Any], target: str, agent: AgentName, boundary: LockedBoundary
) -> str | None:
    generation = get_target(target)
    spec = value.get("spec") if generation.IS_RESOURCE else _without_metadata(value)
    if json_digest(spec) != boundary.spec_digest:
        return "is of another spec than the lock says"
    identity = (agent.namespace, agent.harness, agent.agent_template, boundary.path)
    if not boundary.actor_template.endswith(f"-{identity_hash(*identity, canonical_json(spec))}"):
        return "has a name that is not made of its content"
    if not generation.is_intact(content, value, boundary.actor_template, *identity[:3]):
        return "is not as kagent-render writes it"
    return None


def _without_metadata(value: Mapping[str, Any]) -> dict[str, Any]:
    return {name: part for name, part in value.items() if name != "metadata"}


def _shape_problem(value: dict[str, Any], target: str) -> str | None:
    faults = _faults(value, target)
    if not faults:
        return None
    place = f"`{faults[0].path}`: " if faults[0].path else ""
    return f"is no ActorTemplate of `{target}`: {place}{faults[0].message}"


def _faults(value: dict[str, Any], target: str) -> list[SchemaViolation]:
    release = _RELEASES.get(target)
    if release is None:
        return validate_resource(value)
    from kagent_render.target.ateapi_validation import read_template

    read = read_template(value, release)
    return read if isinstance(read, list) else []


@dataclass(frozen=True, slots=True)
class ServedRevision:
    """A revision that served a pair, and the folder of the root that listed it."""

    root: str
    committed: VerifiedRevision


class RevisionCache:
    """One file for each pair; several processes may use one folder. It is made when it is first needed."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def load(self) -> Mapping[AgentName, ServedRevision]:
        """Every pair's last revision that still verifies, as strictly as one that was just committed."""
        return dict(found for path in sorted(self._files()) if (found := _load_entry(path)) is not None)

    def save(self, agent: AgentName, served: ServedRevision) -> None:
        """Put a revision in the place of the pair's last; raises OSError."""
        self._directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        handle, temporary = tempfile.mkstemp(prefix=".", suffix=".partial", dir=self._directory)
        try:
            with open(handle, "wb") as file:
                file.write(_encode_entry(agent, served))
                file.flush()
                os.fsync(file.fileno())
            os.replace(temporary, self._path(agent))  # noqa: PTH105  (a name that mkstemp gave)
        except BaseException:
            with contextlib.suppress(OSError):
                os.unlink(temporary)  # noqa: PTH108
            raise

    def remove(self, agent: AgentName) -> None:
        """Forget a pair that is withdrawn; raises OSError."""
        self._path(agent).unlink(missing_ok=True)

    def _path(self, agent: AgentName) -> Path:
        return self._directory / (hashlib.sha256(_identity(agent).encode()).hexdigest() + _SUFFIX)

    def _files(self) -> Iterator[Path]:
        with contextlib.suppress(OSError):
            yield from (path for path in self._directory.iterdir() if path.suffix == _SUFFIX)


def _identity(agent: AgentName) -> str:
    return f"{agent.namespace}/{agent.harness}/{agent.agent_template}"


def _encode_entry(agent: AgentName, served: ServedRevision) -> bytes:
    committed = served.committed
    document = {
        "version": _CACHE_VERSION,
        "pair": [agent.namespace, agent.harness, agent.agent_template],
        "root": served.root,
        "lock": committed.lock.decode(),
        "manifests": {
            manifest_path(member.actor_template): member.manifest.decode()
            for member in committed.revision.members
        },
    }
    return json.dumps(document, ensure_ascii=False).encode()


def _load_entry(path: Path) -> tuple[AgentName, ServedRevision] | None:
    """What a file holds; None where it does not verify, or another version of this program wrote it."""
    try:
        if path.is_symlink() or path.stat().st_size > _MAX_CACHE_FILE_BYTES:
            return None
        document: Any = json.loads(path.read_bytes())
        if document["version"] != _CACHE_VERSION:
            return None
        agent = AgentName(*map(str, document["pair"]))
        if not has_valid_path(PairRef(agent.namespace, agent.harness, agent.agent_template)):
            return None
        manifests = {str(name): text.encode() for name, text in document["manifests"].items()}
        committed = verify_pair(agent, document["lock"].encode(), manifests.get)
        return agent, ServedRevision(str(document["root"]), committed)
    except (OSError, ValueError, KeyError, TypeError, AttributeError, RecursionError, UnusableError):
        return None
